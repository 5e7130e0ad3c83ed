"""Edit /etc/fstab. All other lines and comments stay."""

from dataclasses import dataclass, replace

PATH = "/etc/fstab"
NETWORK_OPTION = "_netdev"  # mount(8): the device is on the network
# mount(8), "Filesystem-independent mount options": those that restrict a mount or make it faster.
MOUNT_FLAGS = ("nosuid", "nodev", "noexec", "nosymfollow", "noatime", "nodiratime")


@dataclass(frozen=True)
class Entry:
    """A line of fstab(5)."""

    source: str  # as in the file: a path, `UUID=...` or `LABEL=...`
    mount: str  # without a slash at the end; `none` for swap
    filesystem: str
    options: str = "defaults"
    dump: str = "0"
    check: str = "0"

    @property
    def line(self) -> str:
        return " ".join([_escape(self.source), _escape(self.mount), self.filesystem, self.options, self.dump, self.check])

    @property
    def name(self) -> str:
        """The mount point, or the source of swap."""
        return self.source if self.filesystem == "swap" else self.mount

    @property
    def at_boot(self) -> bool:
        return "noauto" not in self.options.split(",")


def parse_line(line: str) -> Entry | None:
    """Parse a line. Return None for a comment, and for a line without the three necessary fields."""
    words = line.split()
    if len(words) < 3 or words[0].startswith("#"):  # noqa: PLR2004  the other fields are optional, fstab(5)
        return None
    more = [*words[3:6], *("defaults", "0", "0")[max(len(words) - 3, 0) :]]
    return Entry(unescape(words[0]), unescape(words[1]).rstrip("/") or "/", words[2], *more[:3])


def parse_fstab(lines: list[str]) -> list[Entry]:
    return [entry for line in lines if (entry := parse_line(line))]


def with_mount(lines: list[str], wanted: Entry) -> list[str]:
    """Return the lines with one entry for the mount point of `wanted`.

    The options of an entry stay, also with another source. With another file system, only those stay that all of them know.
    """
    at = [i for i, line in enumerate(lines) if (entry := parse_line(line)) and entry.mount == wanted.mount]
    return _replace_entries(lines, at, wanted)


def with_swap(lines: list[str], path: str) -> list[str]:
    """Return the lines with one entry for the swap file `path`. The options of an entry stay."""
    at = [
        i for i, line in enumerate(lines) if (entry := parse_line(line)) and entry.source == path and entry.filesystem == "swap"
    ]
    return _replace_entries(lines, at, Entry(path, "none", "swap"))


def _replace_entries(lines: list[str], at: list[int], wanted: Entry) -> list[str]:
    if not at:
        return [*lines, wanted.line]
    kept = _keep_options(lines[at[0]], wanted)
    return [kept if i == at[0] else line for i, line in enumerate(lines) if i == at[0] or i not in at]


def _keep_options(line: str, wanted: Entry) -> str:
    """Return the line itself, if it has the source and the type of `wanted` and is mounted at boot. Otherwise join the options."""
    now = parse_line(line)
    if now is None:
        return wanted.line
    options, wanted_options = now.options.split(","), wanted.options.split(",")
    if (now.source, now.filesystem, now.at_boot) == (wanted.source, wanted.filesystem, True):
        lacks_network = NETWORK_OPTION in wanted_options and NETWORK_OPTION not in options
        return replace(now, options=",".join([*options, NETWORK_OPTION])).line if lacks_network else line
    if now.filesystem not in {wanted.filesystem, "auto"}:
        options = [option for option in options if option in MOUNT_FLAGS]
    # The last of two opposite options counts, and `defaults` is the opposite of many.
    joined = [*wanted_options, *(option for option in options if option != "noauto")]
    return replace(wanted, options=",".join(dict.fromkeys(joined))).line


def _escape(word: str) -> str:
    return word.replace("\\", "\\134").replace(" ", "\\040").replace("\t", "\\011").replace("\n", "\\012")


def unescape(word: str) -> str:
    """Decode a field of /etc/fstab, or of the kernel's lists of mounts and swap."""
    return word.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\")

"""Build the files of a Debian system from its packages."""

from collections.abc import Sequence

KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
# With these options in --dpkgopt, mmdebstrap would start a Python program to filter each essential package.
_OMIT_MANUALS = """
for folder in doc man locale; do
    rm -rf "$1/usr/share/$folder"/*
    echo "path-exclude=/usr/share/$folder/*"
done >"$1/etc/dpkg/dpkg.cfg.d/99mmdebstrap"
"""
# dpkg need not sync each file, because an interrupted build starts again. The finished system has to sync them.
_NO_SYNC = '"$1/etc/dpkg/dpkg.cfg.d/no-sync"'


def apt_sources(suite: str, mirror: str) -> list[str]:
    """Return the lines of sources.list for a release and its updates. `mirror` is a URL that ends with /debian."""
    security = mirror.removesuffix("/").removesuffix("/debian") + "/debian-security"
    return [
        f"deb {mirror} {suite} main",
        f"deb {mirror} {suite}-updates main",
        f"deb {security} {suite}-security main",
    ]


def mmdebstrap_command(target: str, suite: str, packages: Sequence[str], mirror: str) -> list[str]:
    """Return the command that installs `packages` in the folder `target`, without manuals and translations (mmdebstrap(1))."""
    return [
        "mmdebstrap",
        "--quiet",
        "--variant=minbase",
        "--mode=root",
        f"--include={','.join(packages)}",
        f"--extract-hook={_OMIT_MANUALS}",
        f"--extract-hook=echo force-unsafe-io >{_NO_SYNC}",
        f"--customize-hook=rm {_NO_SYNC}",
        f"--keyring={KEYRING}",
        suite,
        target,
        *apt_sources(suite, mirror),
    ]

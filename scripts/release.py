"""Build a release from the last commit, and install it. See scripts/release."""

import configparser
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parents[1]
LOCK, NOTES = "requirements.lock", "notes.md"
EXTRA_LOCK = "requirements-{}.lock"  # also has the packages of one extra, with the same versions
_TOOLS = Path(sys.executable).parent  # scripts/release installs build, twine and uv there


def main(gate: str) -> int:
    """Build and test the release in dist/VERSION. `gate` is the end of the notes."""
    with TemporaryDirectory(prefix="nornir-stack-release-") as name:
        source = Path(name, "source")
        run("git", "clone", "--quiet", str(ROOT), str(source), at=ROOT)
        if run("git", "status", "--porcelain", at=ROOT):
            print("Uncommitted changes are not in the release.")
        version = read_version((source / "setup.cfg").read_text())
        notes, section = read_notes((source / "CHANGELOG.md").read_text(), version)
        if section != version:
            print(f"CHANGELOG.md has no section [{version}], so the notes are those of [{section}].")
        target = ROOT / "dist" / version
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir(parents=True)
        (target / NOTES).write_text(f"{notes.rstrip()}\n\n{gate}\n")
        build(source, target, read_extras((source / "setup.cfg").read_text()))
        install(target, Path(name, "installed"))
    print(f"dist/{version} has {', '.join(sorted(file.name for file in target.iterdir()))}.")
    print("Nothing is published, and no tag is set.")
    return 0


def read_version(setup_cfg: str) -> str:
    """Return the version in setup.cfg."""
    config = configparser.ConfigParser()
    config.read_string(setup_cfg)
    return config["metadata"]["version"]


def read_extras(setup_cfg: str) -> list[str]:
    """Return the names of the optional packages in setup.cfg, without those for tests."""
    config = configparser.ConfigParser()
    config.read_string(setup_cfg)
    return sorted(set(config["options.extras_require"]) - {"test"})


def read_notes(changelog: str, version: str) -> tuple[str, str]:
    """Return the changes of a version, and the section that has them: the version, or `Unreleased` before it has a section."""
    parts = re.split(r"^## \[(.+?)\].*\n", changelog, flags=re.MULTILINE)
    sections = dict(zip(parts[1::2], parts[2::2], strict=True))
    section = version if version in sections else "Unreleased"
    text = re.sub(r"^\[.+\]: \S+\n?", "", sections[section], flags=re.MULTILINE)  # the links at the end of the file
    return text.strip() + "\n", section


def build(source: Path, target: Path, extras: list[str]) -> None:
    """Build the sdist, the wheel from the sdist, and the lock files."""
    run(sys.executable, "-m", "build", "--outdir", str(target), str(source), at=source)
    run(sys.executable, "-m", "twine", "check", "--strict", *map(str, target.glob("nornir_stack-*")), at=source)
    options = ("--universal", "--python", sys.executable, "--generate-hashes", "--custom-compile-command", "scripts/release")
    lock = str(target / LOCK)
    uv("pip", "compile", "setup.cfg", *options, "--output-file", lock, at=source)
    for extra in extras:
        file = str(target / EXTRA_LOCK.format(extra))
        uv("pip", "compile", "setup.cfg", *options, "--extra", extra, "--constraints", lock, "--output-file", file, at=source)


def install(target: Path, folder: Path) -> None:
    """Install the locked packages and the wheel in a new environment, and start the command."""
    folder.mkdir()
    uv("venv", "--python", sys.executable, "venv", at=folder)
    into = ("pip", "install", "--python", "venv")
    uv(*into, "--require-hashes", "--requirement", str(target / LOCK), at=folder)
    uv(*into, "--no-deps", *map(str, target.glob("*.whl")), at=folder)
    command = str(folder / "venv/bin/nornir-stack")
    run(command, "init", "cloud", at=folder)
    run(command, "inventory", "check", "-i", "cloud/inventory", at=folder)
    run(command, "list", at=folder)
    for lock in target.glob(EXTRA_LOCK.format("*")):  # a real installation would also need the headers of libvirt
        uv(*into, "--dry-run", "--require-hashes", "--requirement", str(lock), at=folder)


def uv(*words: str, at: Path) -> str:
    """Run uv and return its output."""
    return run(str(_TOOLS / "uv"), *words, at=at)


def run(*argv: str, at: Path) -> str:
    """Run a program and return its output. End the release with the output if it fails."""
    environment = {name: value for name, value in os.environ.items() if name not in {"PYTHONPATH", "VIRTUAL_ENV"}}
    done = subprocess.run(argv, cwd=at, env=environment, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}{done.stderr}\nThis command failed: {' '.join(argv)}")
    return done.stdout


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))

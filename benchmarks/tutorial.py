"""Follow the tutorial on a fresh Debian, and print the time of each step.

    scripts/as-root .venv/bin/python -m benchmarks.tutorial [bookworm|trixie]

The Debian is a minimal one in a container, with the Python, the network and the certificate authorities of this machine. The
time does not include its creation, which needs mmdebstrap. The lab has another name and network, so that a running demo stays.
"""

import argparse
import json
import re
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.own_python import copy_python

ROOT = Path(__file__).resolve().parents[1]
PAGE = ROOT / "docs/tutorial/index.md"
_PART = re.compile(r"^## ([^\n]+)$|^```(sh|python)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_CREATE = r"""
mmdebstrap --quiet --variant=minbase "$2" "$1" http://deb.debian.org/debian
mkdir -p "$1/root/checkout" "$1/usr/local/share/ca-certificates"
cp -RL /usr/local/share/ca-certificates "$1/usr/local/share"
git ls-files | tar -cT - | tar -xC "$1/root/checkout"
sed -i 's/demo/fresh/; s/10\.77\.20\./10.77.198./' "$1"/root/checkout/inventory/*.yaml
"""
_ENTER = """
mount --bind "$1" "$1"
cd "$1"
mount -t proc proc proc
mount -t tmpfs tmpfs run
mount --rbind /dev dev
mount --rbind /sys sys
pivot_root . mnt
umount --lazy /mnt
cd /root/checkout
exec env -i HOME=/root LANG=C.UTF-8 PATH=/usr/local/bin:/usr/sbin:/usr/bin bash -ec "$2"
"""
_BEGIN = """
trap '[ $? = 0 ] || nornir-stack lab down' EXIT
step() { [ -z "$name" ] || times+=$(printf '\\n%4d s  %s' $((SECONDS - began)) "$name"); name=$1 began=$SECONDS; echo "== $1"; }
"""
_END = """
step Time
printf '%s\\n%4d s  in all: %d min %d s\\n' "$times" $SECONDS $((SECONDS / 60)) $((SECONDS % 60))
"""


def run_cell(code: str) -> str:
    """Return shell commands that execute a notebook with one cell."""
    cell: dict[str, object] = {
        "cell_type": "code",
        "execution_count": None,
        "id": "cell",
        "metadata": {},
        "outputs": [],
        "source": code,
    }
    notebook = json.dumps({"cells": [cell], "metadata": {}, "nbformat": 4, "nbformat_minor": 5})
    return f"cat >cell.ipynb <<'END'\n{notebook}\nEND\n/opt/nornir-stack/bin/jupyter execute cell.ipynb\n"


def script(page: str) -> str:
    """Return all commands and cells of the page as one shell script, which measures each section."""
    lines = [
        f"step '{heading}'\n" if heading else code if language == "sh" else run_cell(code)
        for heading, language, code in _PART.findall(page.partition("## What next?")[0])
    ]
    return "".join([_BEGIN, *lines, _END])


def main() -> int:
    """Create the Debian, follow the tutorial in it, and remove it."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("suite", nargs="?", default="trixie", choices=("bookworm", "trixie"))
    suite = parser.parse_args().suite
    with TemporaryDirectory(prefix="nornir-stack-trial-", dir="/var/tmp") as folder:
        tree = f"{folder}/debian"
        print(f"Creating a Debian {suite}", flush=True)
        subprocess.run(["sh", "-ec", _CREATE, "sh", tree, suite], cwd=ROOT, check=True)
        copy_python(Path(tree))
        container = ["unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", _ENTER, "sh", tree]
        return subprocess.run([*container, script(PAGE.read_text())], check=False).returncode


if __name__ == "__main__":
    sys.exit(main())

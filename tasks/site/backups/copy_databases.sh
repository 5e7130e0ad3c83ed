# shellcheck shell=sh
# Copy Swift's databases of accounts and containers below the folder $1, with their whole paths.
# A plain copy during a write would be damaged. Swift moves rows from the file .pending into the database, so that file comes first.
exec python3 - "$1" <<'END'
import contextlib, os, pathlib, shutil, sqlite3, sys

for source in pathlib.Path("/srv/node").glob("*/[ac]*s/*/*/*/*.db"):
    target = pathlib.Path(f"{sys.argv[1]}{source}")
    target.parent.mkdir(parents=True, exist_ok=True)
    with contextlib.suppress(FileNotFoundError):
        shutil.copy(f"{source}.pending", f"{target}.pending")
    try:
        with contextlib.closing(sqlite3.connect(f"file:{source}?mode=ro", uri=True, timeout=60)) as live:
            with contextlib.closing(sqlite3.connect(target)) as copy:
                live.backup(copy)
    except sqlite3.OperationalError:
        if source.exists():
            raise
        shutil.rmtree(target.parent)
    else:
        for path in (*target.parents[:3], *target.parent.iterdir()):
            shutil.chown(path, "swift", "swift")
END

"""The exit codes of commands and reports. 0 means that everything is as desired."""

FAILED = 1  # a host failed or was not reached
WRONG_USAGE = 2  # also a wrong inventory
WARNINGS = 3  # also a dry run with pending changes
LOCKED = 4  # by another run
INTERRUPTED = 130  # as shells report SIGINT

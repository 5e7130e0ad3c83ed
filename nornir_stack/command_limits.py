"""How long a command on a host may take, unless its task sets a `timeout`, and how many bytes it may print."""

READ_SECONDS = 60.0
CHANGE_SECONDS = 900.0
LONG_SECONDS = 6 * 3600.0  # for a command that reads or loads a file of any size
MAX_OUTPUT = 64 << 20  # a report holds several copies of an output, for each host

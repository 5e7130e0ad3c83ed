"""The commands `run`, `check` and `explain`."""

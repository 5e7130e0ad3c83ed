"""The options and help texts of `nornir-stack`. These modules import nothing heavy, so `--help` is fast."""

"""The command `init`: its questions, and the files that it writes."""

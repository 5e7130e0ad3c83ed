"""Keep secrets out of everything that people or files receive."""

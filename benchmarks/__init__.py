"""Benchmarks. Start each one in the checkout, with `python -m benchmarks.NAME`."""

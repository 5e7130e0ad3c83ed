"""What users write chains with. `execution` runs them."""

"""What tasks and runs have found and done, as plain values. `reports` shows them."""

"""The stories of `scripts/test --hosts`. Each follows a user from start to end, on one lab."""

"""What decides whether, and when, a task may change its host."""

"""The messages of scheduled jobs. The alerts of Prometheus are in tasks/monitoring/rules."""

"""The scheduled jobs of an inventory, and their files for systemd and cron."""

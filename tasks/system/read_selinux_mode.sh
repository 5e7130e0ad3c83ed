# shellcheck shell=sh
# Print the mode of SELinux.
if command -v getenforce >/dev/null; then getenforce
elif [ -e /sys/fs/selinux/enforce ]; then cat /sys/fs/selinux/enforce
elif [ -e /etc/selinux/config ]; then echo disabled
else echo absent; fi

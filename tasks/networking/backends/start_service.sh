# shellcheck shell=sh
# Start the unit $1 after a rollback. The kernel has its former addresses again, and ifup would fail on them: remove them first.
if [ "$1" = networking.service ]; then
    for link in $(ifquery --list --exclude=lo); do ip address flush dev "$link" scope global; done
fi
systemctl start "$1"

# shellcheck shell=sh
# Print the mount point of the disk for the data directory $1 of the unit $2, or nothing for the root file system. The disk may be missing
# now, so /etc/fstab and what the unit already requires count too. The mounts of a container belong to its runtime, and may change.
find_data_mount() {
    {
        findmnt --fstab -n -l -O nonoauto -o TARGET
        sed -n 's/^AssertPathIsMountPoint=//p' "/etc/systemd/system/${2%.service}.service.d/50-nornir-stack-mount.conf"
        systemd-detect-virt --container --quiet || findmnt -n -l -o TARGET
    } 2>/dev/null | while IFS= read -r path; do
        path=${path%/}
        case $1/ in "$path"/*) echo "$path" ;; esac
    done | sort | tail -n 1
}

# shellcheck shell=sh
# Print the passwd line and the group of user $1, the files in which sshd looks for the user's keys (sshd_config(5),
# AuthorizedKeysFile), `unsafe` if sshd rejects the home directory, and those paths
# of the user's keys that are symbolic links.
getent passwd "$1" || exit 0
home=$(getent passwd "$1" | cut -d: -f6)
echo "group $(id -gn "$1")"
config=$(PATH=$PATH:/usr/sbin sshd -T -C "user=$1,host=localhost,addr=127.0.0.1" 2>/dev/null)
echo "files $(printf '%s\n' "$config" | sed -n 's/^authorizedkeysfile //p')"
# Debian's sshd accepts a directory that a private group can write to, so the group is not checked.
if printf '%s\n' "$config" | grep -qx 'strictmodes yes'; then
    find "$home/" -maxdepth 0 \( -perm -002 -o ! -user "$1" ! -user root \) -exec echo unsafe \; 2>/dev/null
fi
for path in "$home/.ssh" "$home/.ssh/authorized_keys"; do
    if [ -L "$path" ]; then echo "link $path"; fi
done

# shellcheck shell=sh
# Print what the host knows about accounts: read_accounts.sh USER UID HOME SHELL DEFAULT_SHELL GROUP...   Empty values are not looked up.
# stdin has the hash of a password, or nothing. The stored hash is compared here, so that it does not leave the host.
export LC_ALL=C
former=/etc/nornir-stack-former-users
user=$1 uid=$2 home=$3 shell=$4 default_shell=$5; shift 5
read -r hash
# getent ends with 2 for an unknown name. It also asks directories such as LDAP.
look_up() {
    entry=$(getent "$2" -- "$3") || [ $? = 2 ] || exit
    if [ -n "$entry" ]; then printf '%s %s\n' "$1" "$entry"; fi
}
passwd=$(cat /etc/passwd) && group=$(cat /etc/group) || exit
printf '%s\n' "$passwd" | cut -d: -f1,3- | sed 's/^/local-user /'
printf '%s\n' "$group" | cut -d: -f1,3- | sed 's/^/local-group /'
echo "login ${SUDO_USER:-$(id -un)}"
[ ! -e "$former" ] || sed 's/^/former /' "$former" || exit
[ ! -e /etc/login.defs ] || awk '$1 ~ /^(SYS_)?UID_M(IN|AX)$/ && $2 ~ /^[0-9]+$/ { print $1, $2 }' /etc/login.defs
for name; do look_up known-group group "$name"; done
[ -n "$user" ] || exit 0

look_up known-user passwd "$user"
if [ -n "$uid" ]; then look_up known-user passwd "$uid"; fi
homes=$(useradd -D 2>/dev/null | sed -n 's/^HOME=//p')
echo "homes ${homes:=/home}"
: "${home:=$homes/$user}"
if [ -n "$shell" ] && ! { [ -f "$shell" ] && [ -x "$shell" ]; }; then echo no-shell; fi
if [ -x "$default_shell" ]; then echo has-default-shell; fi
if number=$(id -u -- "$user" 2>/dev/null); then
    home=$(getent passwd -- "$user" | cut -d: -f6)
    look_up known-group group "$(id -g -- "$user")"
    if grep -qs "^Uid:[[:space:]]*${number}[[:space:]]" /proc/[0-9]*/status; then echo has-processes; fi
fi
if [ -e "$home" ]; then stat -L -c 'home %u %F' -- "$home"; fi
[ -e /etc/shadow ] || exit 0
while IFS=: read -r name stored _ _ _ _ _ expires _; do
    [ "$name" = "$user" ] || continue
    if [ "$stored" = "$hash" ]; then echo has-password; fi
    if [ -n "$expires" ] && [ "$expires" -ge 0 ] && [ "$expires" -le $(($(date +%s) / 86400)) ]; then echo expired; fi
done </etc/shadow

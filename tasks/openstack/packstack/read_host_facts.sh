# shellcheck shell=sh
# Print what packstack needs of this host. $1 is packstack's program, or - on hosts that do not run it. $2... are the addresses of all
# hosts. ssh has the options that packstack uses. In batch mode it does not ask for a password.
export LC_ALL=C
program=$1; shift
systemctl is-active --quiet NetworkManager.service && echo networkmanager active
systemctl is-enabled --quiet NetworkManager.service 2>/dev/null && echo networkmanager enabled
for nic in /sys/class/net/*; do echo "nic ${nic##*/}"; done
echo "hostname $(uname -n)"
getent ahostsv4 "$(uname -n)" | sed -n 's/^\([^ ]*\) *STREAM.*/address \1/p'
if command -v vgs >/dev/null; then vgs --noheadings -o vg_name 2>/dev/null | sed 's/^ */group /'; fi
[ "$program" != - ] || exit 0
[ -x "$program" ] && echo program
[ -s /root/.ssh/id_rsa.pub ] && echo key
for address; do
    ssh -n -o BatchMode=yes -o ConnectTimeout=10 -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR \
        "root@$address" true 2>/dev/null && echo "reaches $address"
done
:

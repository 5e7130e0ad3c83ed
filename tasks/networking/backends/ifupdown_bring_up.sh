# shellcheck shell=sh
# bring_up LINK: apply the stanzas of a link. If a bond exists already, the hook of ifenslave would leave its ports down.
bring_up() {
    if [ -e "/sys/class/net/$1/bonding" ] && ifquery "$1" | grep -Eq '^(bond[-_])?slaves:'; then
        ifup --force --no-scripts "$1"
    else
        ifup --force "$1"
    fi
}

# shellcheck shell=sh
# Run a package transaction, and prevent that it starts the server $1: the server would join before its configuration is tested.
# Other services may restart. For example, the old sshd cannot start the binaries of a new one.
unit=$1; shift
systemctl mask --runtime --quiet "$unit" || exit
trap 'systemctl unmask --runtime --quiet "$unit"; systemctl daemon-reload' EXIT
trap 'exit 143' TERM INT HUP
NORNIR_STACK_UPGRADES_SERVER=yes "$@" # for check_release.sh

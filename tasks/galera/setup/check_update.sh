# shellcheck shell=sh
# List the updates of these packages with dnf.
export LC_ALL=C
dnf -q check-update "$@" </dev/null
:

# shellcheck shell=sh
# Download these packages without installing them.
export LC_ALL=C DEBIAN_FRONTEND=noninteractive
exec </dev/null
if command -v apt-get >/dev/null; then exec apt-get -y -q --no-install-recommends --download-only install "$@"; fi
exec dnf -y -q --downloadonly install "$@"

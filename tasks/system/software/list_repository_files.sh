# shellcheck shell=sh
# List the files with the repositories of apt and dnf.
for path in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources /etc/apt/mirrors/*.list     /etc/yum.repos.d/*.repo; do
    if [ -f "$path" ]; then echo "$path"; fi
done

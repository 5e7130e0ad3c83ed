# shellcheck shell=sh
# Print the versions of installed packages, and the version locks. Each package has a line for every form of its name.
format=
for form in '%{NAME}' '%{NAME}.%{ARCH}' '%{NAME}-%{VERSION}' '%{NAME}-%{VERSION}-%{RELEASE}' '%{NVRA}'; do
    format="$format$form\t%{EVR}\n"
done
rpm -q --qf "$format" "$@" | grep "$(printf '\t')"
sed 's/^/lock /' /etc/dnf/plugins/versionlock.list 2>/dev/null
:

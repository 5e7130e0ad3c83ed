# shellcheck shell=sh
# shellcheck disable=SC2016  # dpkg-deb expands its fields
# Print the name and the version of the package in the file $1, or `missing`. Print nothing if it is not a package.
if [ ! -f "$1" ]; then echo missing; exit 0; fi
case $1 in
*.deb) dpkg-deb --show --showformat '${Package} ${Version}\n' "$1" || [ $? = 2 ] ;;
*.rpm) rpm -qp --nosignature --qf '%{NAME} %{EVR}\n' "$1" || [ $? = 1 ] ;;
esac

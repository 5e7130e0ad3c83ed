# shellcheck shell=sh
# Print the policy of the installed packages that match the patterns $2..., as apt would have it if stdin were its file of pins $1.
export LC_ALL=C
file=$1; shift
folder=$(mktemp -d) || exit
trap 'rm -rf -- "$folder"' EXIT
for other in "${file%/*}"/*; do
    if [ -f "$other" ]; then cat -- "$other" >"$folder/${other##*/}" || exit; fi
done
cat >"$folder/${file##*/}" || exit
# dpkg-query ends with 1 if a pattern matches nothing.
known=$(dpkg-query -W -f '${db:Status-Abbrev}|${binary:Package}\n' -- "$@" 2>/dev/null) || [ $? = 1 ] || exit
printf '%s\n' "$known" | sed -n 's/^.[^nc].|//p' | sort -u | xargs -r apt-cache -o "Dir::Etc::PreferencesParts=$folder" policy

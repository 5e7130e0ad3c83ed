# shellcheck shell=sh
# Functions that collect the content of an archive. The scripts that follow this one compute its digest or pack it.
export LC_ALL=C
umask 077
IFS='
'

# write_definitions FOLDER: write the definitions of libvirt's VMs (with the passwords of their consoles), networks and pools, and the
# list of packages. All files have the same time, so that equal content gives an equal digest.
write_definitions() {
    query() { timeout 30 virsh -q "$@" </dev/null 2>/dev/null; }
    write() { cat >"$1" && touch -d @0 -- "$1"; }
    if command -v virsh >/dev/null; then
        mkdir -p -- "$1/libvirt"
        query list --all --name | sed '/^$/d' | while read -r item; do
            query dumpxml --inactive --security-info "$item" | write "$1/libvirt/vm-$item.xml"
        done
        query net-list --all --name | sed '/^$/d' | while read -r item; do
            query net-dumpxml --inactive "$item" | write "$1/libvirt/network-$item.xml"
        done
        query pool-list --all --name | sed '/^$/d' | while read -r item; do
            query pool-dumpxml --inactive "$item" | write "$1/libvirt/pool-$item.xml"
        done
        touch -d @0 -- "$1/libvirt"
    fi
    if command -v dpkg-query >/dev/null; then dpkg-query -W; else rpm -qa | sort; fi | write "$1/packages"
    touch -d @0 -- "$1"
}

# pack FOLDER PATH...: print a tar archive of the folder and of the paths that exist. If a path is a link, its target is packed too.
# Paths have no first slash. Names are sorted and
# access times left out, so that equal content gives an equal stream. GNU tar ends with 1 if a file changed while it was read. That is
# accepted. Owners are stored with their names, because a new host numbers its users differently.
pack() {
    definitions=$1
    shift
    # shellcheck disable=SC2046  # IFS splits at line ends only
    set -- $(for path; do
        if [ -e "/$path" ] || [ -L "/$path" ]; then printf '%s\n' "$path"; fi
        if [ -e "/$path" ] && [ -L "/$path" ]; then readlink -f "/$path" | sed 's#^/##'; fi
    done)
    tar -c --sort=name --format=gnu --one-file-system --ignore-failed-read --warning=no-file-changed \
        --warning=no-file-ignored -f - -C / "$@" -C "${definitions%/*}" "${definitions##*/}" || [ $? -eq 1 ]
}

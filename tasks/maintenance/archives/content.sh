# shellcheck shell=sh
# Functions that collect the content of an archive. The scripts that follow this one compute its digest or pack it.
export LC_ALL=C
umask 077
IFS='
'

# write_kind FOLDER KIND PREFIX OPTION...: write the XML of each name on the standard input. PREFIX is that of virsh's commands.
write_kind() {
    folder=$1 kind=$2 prefix=$3
    shift 3
    while read -r item; do
        [ -z "$item" ] || ask_libvirt "${prefix}dumpxml" --inactive "$@" "$item" >"$folder/$kind-$item.xml" || return
    done
}

# list_kind PREFIX FOLDER: print the names of one kind. If libvirt does not answer, there are none only if its folder has none.
list_kind() {
    ask_libvirt "$1list" --all --name 2>/dev/null && return
    for file in "$2"/*.xml; do
        [ ! -e "$file" ] || { echo "libvirt does not list the definitions in $2. Start libvirt." >&2; return 1; }
    done
}

# write_definitions FOLDER: write the format of the archive, the list of packages, and the definitions of libvirt's VMs (with the
# passwords of their consoles), networks and pools. All files have the same time, so that equal content gives an equal digest.
# shellcheck disable=SC2154  # list_and_expire.py sets $format
write_definitions() {
    printf %s "$format" >"$1/format" || return
    if command -v dpkg-query >/dev/null; then packages=$(dpkg-query -W); else packages=$(rpm -qa); fi || return
    printf '%s\n' "$packages" | sort >"$1/packages" || return
    if command -v virsh >/dev/null; then
        mkdir -p -- "$1/libvirt" || return
        names=$(list_kind '' /etc/libvirt/qemu) && printf '%s\n' "$names" | write_kind "$1/libvirt" vm '' --security-info || return
        # The package defines a network, also on a host that never starts libvirt.
        if ask_libvirt list >/dev/null 2>&1; then
            names=$(list_kind net- /etc/libvirt/qemu/networks) && printf '%s\n' "$names" | write_kind "$1/libvirt" network net- || return
            names=$(list_kind pool- /etc/libvirt/storage) && printf '%s\n' "$names" | write_kind "$1/libvirt" pool pool- || return
        fi
    fi
    find "$1" -exec touch -d @0 -- {} +
}

# pack FOLDER PATH...: print a tar archive of the folder and of the paths that exist. If a path is a link, its target is packed too.
# Paths have no first slash. Names are sorted and access times left out, so that equal content gives an equal stream. GNU tar ends
# with 1 if a file changed while it was read. That is accepted, but a file that cannot be read is not. Owners are stored with their
# names, because a new host numbers its users differently.
pack() {
    definitions=$1
    shift
    # shellcheck disable=SC2046  # IFS splits at line ends only
    set -- $(for path; do
        if [ -e "/$path" ] || [ -L "/$path" ]; then printf '%s\n' "$path"; fi
        if [ -e "/$path" ] && [ -L "/$path" ]; then readlink -f "/$path" | sed 's#^/##'; fi
    done)
    tar -c --sort=name --format=gnu --one-file-system --warning=no-file-changed \
        --warning=no-file-ignored -f - -C / "$@" -C "${definitions%/*}" "${definitions##*/}" || [ $? -eq 1 ]
}

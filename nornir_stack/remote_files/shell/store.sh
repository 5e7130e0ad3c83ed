# shellcheck shell=sh
# Functions of the other scripts in this folder. $store has a checksum of each file that this library wrote, under `written`, and
# copies of the files of others that it replaced, under `replaced`.

# find_store FOLDER: set $store to the folder, or to one in the home of a login that is not root.
find_store() {
    store=$1
    # shellcheck disable=SC2034  # the callers read it
    [ -w /var/lib ] || store=${HOME%/}/.local/state/nornir-stack
}

# keep_copy FILE COPY: copy a file, unless COPY is empty. A copy that exists has the same content, since its name has the checksum.
keep_copy() {
    [ -z "$2" ] || [ -e "$2" ] || {
        (umask 077 && mkdir -p -- "${2%/*}") && cp -a -- "$1" "$2.new" && mv -- "$2.new" "$2"
    }
}

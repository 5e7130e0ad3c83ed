# shellcheck shell=sh
# Print what describes the backups in the folder $1: their manifests, the marks and folders of their streams, and their successors.
# A backup is a folder with its label as name. A link to it or a copy has another name.
print_backups() {
    for backup in "$1"/[0-9]*Z-full "$1"/[0-9]*Z-incremental; do
        [ -d "$backup" ] || continue
        label=${backup##*/}
        if [ -f "$backup/manifest.json" ]; then print_line "manifest $label" "$backup/manifest.json"; else echo "bare $label"; fi
        for file in "$backup"/stream/parts*; do [ ! -d "$file" ] || echo "parts $label ${file##*/}"; done
        for file in "$backup"/stream/until*; do
            [ -f "$file" ] || continue
            # The file is empty while the receiver writes it.
            line=$(print_line "mark $label ${file##*/}" "$file")
            case $line in *' ') sleep 1 && line=$(print_line "mark $label ${file##*/}" "$file") ;; esac
            printf '%s\n' "$line"
        done
        for file in "$backup"/followed-by.*; do [ ! -f "$file" ] || echo "successor $label ${file##*/followed-by.}"; done
    done
}
print_line() { printf '%s ' "$1"; tr -cd '[:print:]' <"$2"; echo; }

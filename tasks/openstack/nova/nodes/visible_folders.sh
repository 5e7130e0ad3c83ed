# shellcheck shell=sh disable=SC2194
# Print those of these folders that the user nova can enter, but not write.
# A pool may be a folder that Nova needs: virt-manager creates pools for the folders of instances.
for folder; do
    case /var/lib/nova/ in "${folder%/}"/*) continue ;; esac
    if runuser -u nova -- test -x "$folder" -a ! -w "$folder"; then echo "$folder"; fi
done

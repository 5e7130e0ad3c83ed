# shellcheck shell=sh
# Print the revisions of each folder of migrations below Python's packages.
for folder; do
    echo "== $folder"
    for packages in /usr/lib/python3*/dist-packages /usr/lib/python3*/site-packages; do
        if [ -d "$packages/$folder" ]; then
            grep -rhE '^(down_revision|depends_on|revision) *[:=]' --include='*.py' "$packages/$folder"
        fi
    done
done
:

# shellcheck shell=sh
# Compare stored files with their checksums and lengths. $1: the most bytes to read, then the labels, the most important first.
# Of a backup beyond these bytes, only the names and lengths are compared. Print for each backup
#   list LABEL CHECKSUM                        of its list of checksums
#   bad LABEL FILE                             for each file that is missing or damaged
#   intact LABEL FOLDER COUNT TIME POSITION    for each stream: its first COUNT parts are intact, and have all commits up to there
# The caller defines list_files, print_sums and hash_files, which take a label, and sets $hashed, a pattern for the hashed files.
budget=$1; shift
for label; do
    files=$(list_files "$label") || exit
    bytes=$(printf '%s\n' "$files" | awk -v hashed="${hashed:?}" '$2 ~ hashed { sum += $1 } END { printf "%.0f", sum }')
    pattern='^$'
    if [ "$bytes" -le "$budget" ]; then budget=$((budget - bytes)) pattern=$hashed; fi
    echo "list $label $(print_sums "$label" | sha256sum | cut -c 1-64)"
    {
        printf '%s\n' "$files" | sed 's/^/file /'
        print_sums "$label" | sed 's/^/sum /'
        [ "$pattern" != "$hashed" ] || hash_files "$label" | sed 's/^/hash /'
    } | awk -v label="$label" -v hashed="$pattern" '
        # rclone crypt adds a header of 32 bytes, and 16 bytes to each block of 64 KiB.
        $1 == "file" { name = $3; size[name] = $2 + 0 }
        $1 == "file" && sub(/\.bin$/, "", name) { size[name] = $2 - 32 - 16 * int(($2 - 32 + 65551) / 65552); delete size[$3] }
        $1 == "sum" { expected[$3] = $2 }
        $1 == "hash" { found[$3] = $2 }
        function differs(name, sum) { return name ~ hashed && found[name] "" != sum "" }
        END {
            for (name in expected) if (!(name in size) || differs(name, expected[name])) print "bad", label, name
            for (name in size) {
                if (split(name, path, "/") != 3 || path[1] != "stream") continue
                facts = path[3]
                if (!sub(/.*--/, "", facts) || split(facts, fact, "_") != 6) continue
                folders[path[2]]
                if (size[name] == fact[2] + 0 && !differs(name, fact[6])) begins[path[2], fact[1]] = fact[3] " " fact[4]
            }
            for (folder in folders) {
                for (count = 0; (folder, count + 1) in begins; count++) continue
                print "intact", label, folder, count, (count ? begins[folder, count] : "0 -1")
            }
        }'
done

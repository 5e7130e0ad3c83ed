# shellcheck shell=sh
# Print the name servers that this host asks. systemd-resolved writes its own address to /etc/resolv.conf, and the others here.
for file in /run/systemd/resolve/resolv.conf /etc/resolv.conf; do
    if [ -r "$file" ]; then
        sed -n 's/^nameserver[[:space:]]\{1,\}//p' "$file"
        exit
    fi
done

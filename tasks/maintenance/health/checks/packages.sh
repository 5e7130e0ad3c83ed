# shellcheck shell=sh
# Print when the package lists were refreshed, and then the pending updates. Errors begin with "E: ". `missing URI` is a repository
# without lists. apt ignores it.
if has apt-get; then
    echo "refreshed $(stat -c %Y /var/lib/apt/lists/partial 2>/dev/null || echo 0)"
    apt-get --print-uris update 2>/dev/null | grep "InRelease " | while read -r uri name _; do
        for file in "/var/lib/apt/lists/${name%InRelease}"*; do [ -e "$file" ] || echo "missing $uri"; break; done
    done
    sed 's/^/unreachable /' /var/cache/apt/nornir-stack-unreachable 2>/dev/null
    limit_all 60 apt-get -qq -s -o Debug::NoLocking=1 dist-upgrade | grep -e '^Inst ' -e '^E: '
elif has dnf; then
    echo "refreshed $(stat -c %Y /var/cache/dnf/*/repodata/*primary.xml* 2>/dev/null | sort -rn | head -n 1)"
    ask 100 dnf -q --cacheonly updateinfo list --security | sed 's/^/advisory /'
    limit_all 100 dnf -q --cacheonly check-update | sed 's/^Error: /E: /; t; /^Ignoring repositories: /d; s/^/newer /'
fi

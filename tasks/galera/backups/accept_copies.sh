# shellcheck shell=sh
# Compare the backups $2... in the folder $1 with their checksums. Then move them, in this order, to the folder above it.
received=$1; shift
cd -- "$received" || exit
sha256sum --check --quiet --strict copies.sha256 >&2 && sync -f . || exit
for label; do
    # The members may share the folder, as by NFS. Then the original is there.
    cmp -s -- "$label/manifest.json" "../$label/manifest.json" || mv -T -- "$label" "../$label" || exit
done
cd .. && rm -rf -- "$received" && sync -f .

# shellcheck shell=sh
# Bring up the links $@ from the new files. This follows ifup_scope.sh.
for link; do ifdown "$link"; done
for link; do run_ifup "$link" || exit; done

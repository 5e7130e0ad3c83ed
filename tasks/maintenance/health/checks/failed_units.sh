# shellcheck shell=sh
# failed_units: print the units that have failed or restart again and again. The jobs of `nornir-stack schedule` are left out: they
# report their own problems, and one that has failed must not stop the repair.
failed_units() {
    [ -d /run/systemd/system ] || return 0
    failed=$(systemctl list-units --all --plain --no-legend --no-pager --full --state=failed,auto-restart) || return
    printf '%s\n' "$failed" | grep -Ev '^$|^nornir-stack-[^ ]+ .* nornir-stack [a-z0-9-]+: ' | cut -d ' ' -f 1
}

# shellcheck shell=sh
# Print the options with which the next start of UNIT runs the server, one per line as `--name=value`. The last of a name counts.
# Arguments: UNIT GROUPS. With GROUPS, my_print_defaults reads the same groups as the server. The arguments in ExecStart come after them.
server_options() {
    set -f
    unit_arguments=$(print_unit_arguments "$1") files=
    for argument in $unit_arguments; do
        case $argument in --defaults-*=*|--no-defaults) files="$files $argument" ;; esac
    done
    {
        # Read the options of the server's user, not those of root.
        # shellcheck disable=SC2086  # several arguments
        HOME=~mysql my_print_defaults $files $2 2>/dev/null
        printf '%s\n' "$unit_arguments"
    } | while IFS= read -r option; do
        case $option in
        --defaults-*|--no-defaults|--[Ww][Ss][Rr][Ee][Pp]?[Ss][Ss][Tt]?[Aa][Uu][Tt][Hh]*) ;; # the last one has a password
        --*) printf '%s\n' "$option" ;;
        esac
    done
    set +f
}

# Print the arguments in ExecStart of UNIT, with the values of its variables. The unit's files win over its own variables, and these
# over those of systemd. Leave out what galera_new_cluster and start_with_rsync.sh set for one start.
print_unit_arguments() {
    start='' own='' from_files='' environment=${environment-$(systemctl show-environment 2>/dev/null)}
    while IFS= read -r line; do
        value=${line#*=}
        case $line in
        ExecStart=*) start="$start $value" ;;
        Environment=?*) own=$(printf '%s\n' "$value" | xargs printf '%s\n') ;;
        EnvironmentFiles=*wsrep-new-cluster*) ;;
        EnvironmentFiles=*) from_files="$from_files
$(cat -- "${value% (ignore_errors=*}" 2>/dev/null)" ;;
        esac
    done <<END
${unit_properties-$(systemctl show -p Environment,EnvironmentFiles,ExecStart -- "$1" 2>/dev/null)}
END
    for word in $start; do
        word=${word#\"} word=${word%\"}
        case $word in
        --*|-h*|/*) printf '%s\n' "$word" ;;
        *_WSREP_NEW_CLUSTER*) ;;
        \$*)
            name=${word#?} value=
            name=${name#\{} name=${name%\}}
            while IFS= read -r line; do
                case $line in
                MYSQLD_OPTS=--loose-wsrep-sst-method=rsync) ;;
                "$name="*) value=${line#*=} ;;
                esac
            done <<END
$environment
$own
$from_files
END
            for argument in $value; do
                argument=${argument#[\"\']}
                printf '%s\n' "${argument%[\"\']}"
            done ;;
        esac
    done | sed -z 's,\n/,=/,g; s,\(^\|\n\)-h=\?,\1--datadir=,g' # from `--datadir PATH` and `-h PATH`
}

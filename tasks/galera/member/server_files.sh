# shellcheck shell=sh
# Find a server's files. Arguments: DATADIR without links, and the output of server_options.
# Set $tablespace, $state_folder and $binlog_index. Print the paths that are not the default ones, and the options that name another folder.
find_server_files() {
    innodb_home='' innodb_file='' innodb_log='' innodb_undo='' aria_log='' wsrep_home='' log_bin='' log_index='' binlog_index=''
    while IFS= read -r option; do
        value=${option#*=}
        case $option in
        --*innodb[-_]data[-_]home[-_]dir=*) innodb_home=$value ;;
        --*innodb[-_]data[-_]file[-_]path=*) innodb_file=${value%%:*} ;;
        --*innodb[-_]log[-_]group[-_]home[-_]dir=*) innodb_log=$value ;;
        --*innodb[-_]undo[-_]directory=*) innodb_undo=$value ;;
        --*aria[-_]log[-_]dir[-_]path=*) aria_log=$value ;;
        --*wsrep[-_]data[-_]home[-_]dir=*) wsrep_home=$value ;;
        --skip[-_]log[-_]bin|--disable[-_]log[-_]bin) log_bin='' ;;
        --log[-_]bin|--log[-_]bin=) for log_bin in "$1"/*-bin.index; do :; done ;; # the name depends on the host
        --log[-_]bin=*) log_bin=$value ;;
        --log[-_]bin[-_]index=*) log_index=$value ;;
        esac
    done <<END
$2
END
    place_file "$1" "$innodb_home"
    place_file "$path" "${innodb_file:-ibdata1}"
    tablespace=$path
    [ "$tablespace" = "$1/ibdata1" ] || echo "file tablespace $tablespace"
    case $innodb_file in /*) innodb_home=${innodb_file%/*} ;; esac
    place_file "$1" "$wsrep_home"
    state_folder=$path
    [ "$state_folder" = "$1" ] || echo "file state_folder $state_folder"
    print_outside "$1" innodb_data_home_dir "$innodb_home"
    print_outside "$1" innodb_log_group_home_dir "$innodb_log"
    print_outside "$1" innodb_undo_directory "$innodb_undo"
    print_outside "$1" aria_log_dir_path "$aria_log"
    print_outside "$1" wsrep_data_home_dir "$wsrep_home"
    [ -n "$log_bin" ] || return 0
    case ${log_bin##*/} in *.*) log_bin=${log_bin%.*} ;; esac # the server drops a suffix
    case ${log_index##*/} in ''|*.*) ;; *) log_index=$log_index.index ;; esac
    place_file "$1" "${log_index:-$log_bin.index}"
    binlog_index=$path
    echo "file binlog_index $binlog_index"
    place_file "$1" "$log_bin"
    echo "file binlog_prefix $path"
    [ "${path%/*}" = "$1" ] || print_free "${path%/*}"
}

# Set $path to $2, which may be empty or relative to the folder $1.
place_file() {
    case $2 in
    '') path=$1 ;;
    /*) path=$(readlink -m -- "$2") ;;
    */*|.*) path=$(readlink -m -- "$1/$2") ;;
    *) path=$1/$2 ;;
    esac
}

# Print the option $2 if its value $3 is another folder than the data directory $1.
print_outside() {
    place_file "$1" "$3"
    [ "$path" != "$1" ] || return 0
    echo "outside $2=$path"
    print_free "$path"
}

print_free() {
    stat -f -c 'folder %a %S %n' -- "$1" 2>/dev/null
}

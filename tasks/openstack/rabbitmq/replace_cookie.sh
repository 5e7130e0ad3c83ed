# shellcheck shell=sh
# Replace Erlang's cookie in the file $1 by the one on stdin. A running server takes it too, and keeps its connections.
install -m 0400 -o rabbitmq -g rabbitmq /dev/stdin "$1.new" || exit
if [ "$(systemctl show --property=MainPID --value rabbitmq-server.service)" = 0 ]; then exec mv "$1.new" "$1"; fi
# The server renames the file itself. Otherwise an interruption could leave it with a cookie that rabbitmqctl does not have.
take="{ok, Cookie} = file:read_file(\"$1.new\"), ok = file:rename(\"$1.new\", \"$1\"), erlang:set_cookie(binary_to_atom(Cookie))."
rabbitmqctl --quiet eval "$take" </dev/null >/dev/null 2>&1
# If that login failed, somebody has changed the file, and the server may have the right cookie already.
[ ! -e "$1.new" ] || mv "$1.new" "$1"
rabbitmqctl --quiet ping </dev/null

# shellcheck shell=sh
# Let sshd read its settings. Open sessions stay. With $1 = check, fail first if sshd rejects them.
# Settings that pass the check can still end it, such as an address that the host lacks. It starts again after their restore.
export PATH="$PATH:/usr/sbin:/sbin"
command -v sshd >/dev/null || exit 0
[ "${1-}" != check ] || sshd -t || exit
if [ -d /run/systemd/system ]; then
    for unit in ssh.service sshd.service; do
        case $(systemctl is-active "$unit") in
        active | activating | reloading | failed)
            systemctl reset-failed "$unit"
            systemctl reload-or-restart "$unit" || exit
            break
            ;;
        esac
    done
elif read -r process </run/sshd.pid && grep -qx sshd "/proc/$process/comm"; then
    kill -HUP "$process"
fi
sleep 1 # the reload is only a signal, and sshd closes its port for a moment

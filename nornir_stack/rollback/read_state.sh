# shellcheck shell=sh
# Print the state of a network change. The first line is one of:
#   starting                a change starts, or an old one is being deleted
#   pending EXIT_CODE       the exit code of the steps is - until they end
#   rolling-back, confirmed
#   none                    never started, or confirmed and deleted
#   rolled-back EXIT_CODE TRIGGER PROBLEMS
# The output of the steps follows, when they have ended or were rolled back.
case $(readlink "$STATE/verdict") in
    rolled-back) echo rolling-back; exit ;;
    confirmed) echo confirmed; exit ;;
esac
if [ -e "$START_LOCK" ] && ! flock -n "$START_LOCK" true; then echo starting; exit; fi
if [ -d "$STATE" ]; then
    exit_code=$(cat "$STATE/exit_code" 2>/dev/null)
    echo "pending ${exit_code:--}"
    [ -z "$exit_code" ] || cat "$STATE/output" 2>/dev/null
    exit 0
fi
if ! [ -d "$RECORD" ]; then echo none; exit; fi
exit_code=$(cat "$RECORD/exit_code" 2>/dev/null)
trigger=$(cat "$RECORD/trigger" 2>/dev/null)
kept=
[ ! -d "$RECORD/kept" ] || kept="the saved files are in $RECORD/kept until the next change"
echo "rolled-back ${exit_code:--} ${trigger:--} $(tr '\n' ';' <"$RECORD/problems" 2>/dev/null)$kept"
cat "$RECORD/output" 2>/dev/null

# The task's side of exec-channel.ts. It follows streams.sh, and identifies the processes that it
# started by an environment variable, because they may have left their process group and session.
# shellcheck shell=sh

visit=$1 task=$2 mark=GRIDNODE_VISIT=${1##*-}
mkdir "$visit/taken" || exit 0
echo 1 >"$visit/begun"
finish() {
  for try in 1 2 3 4 5 6 7 8 9; do
    found=$(grep -ls "$mark" /proc/[0-9]*/environ)
    [ -n "$found" ] || return 0
    for one in $found; do
      one=${one%/environ}
      kill -s KILL "${one#/proc/}"
    done
  done
}
tail -s 1 -f --pid=$$ /dev/null &
open=$!
(follow "$open" <"$visit/in") | {
  {
    # Background commands of a shell ignore Ctrl-C; commands started by timeout do not.
    env "$mark" timeout --foreground 0 sh "$visit/command" 2>&1 >&3 3>&-
    echo "$?" >"$visit/code"
    finish
  } | (store "$visit/err")
} 3>&1 | {
  (store "$visit/out")
  cat "$visit/code" >"$visit/end"
} &
last= quiet=0
while [ ! -s "$visit/end" ] && [ -d "/proc/$task" ] && [ "$quiet" -lt 600 ]; do
  { read -r beat || true; } <"$visit/beat" || break
  quiet=$((quiet + 1))
  [ "$beat" = "$last" ] || last=$beat quiet=0
  # shellcheck disable=SC2261 # Opening each file refreshes it on NFS.
  true >>"$visit/out" >>"$visit/err" <"$visit/in"
  if [ -n "$open" ] && filled "$visit/closed"; then
    kill "$open"
    wait "$open"
    open=
  fi
  sleep 0.1
done
[ -z "$open" ] || kill "$open"
finish

# The caller's side of exec-channel.ts. It follows streams.sh. Its last stage runs in a separate
# session, detects the caller's exit as EOF on a pipe, and removes the request directory, which
# terminates the process.
# shellcheck shell=sh

base=$1 run=$2
shift 2
# A task that has just started may not have a record directory yet.
mkdir -p "${base%/*}"
umask 077
name=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
mkdir "$base.visit-$name" && cd "$base.visit-$name" || exit 125
for file in in out err begun beat closed code end; do : >"$file"; done
printf '%s' "$run" >run
{
  printf 'export TERM=%s; exec' "${TERM:-dumb}"
  for word; do
    printf " '"
    while [ "$word" != "${word#*\'}" ]; do
      printf "%s'\\''" "${word%%\'*}"
      word=${word#*\'}
    done
    printf "%s'" "$word"
  done
} >./command
put() { dd of="$1" oflag=nofollow,nonblock status=none; } 2>/dev/null
parent() {
  read -r line <"/proc/$$/stat" || return
  # shellcheck disable=SC2086 # Splits the fields of proc(5).
  set -- ${line##*) }
  parent=$2
}
attend() {
  parent
  first=$parent ticks=0 begun=
  while parent && [ "$parent" = "$first" ]; do
    [ $((ticks % 20)) -ne 0 ] || echo "$ticks" | put beat
    ticks=$((ticks + 1))
    if [ -n "$begun" ] || filled begun; then
      begun=1
      ! filled end || return 0
      # shellcheck disable=SC2261 # Opening each file refreshes it on NFS.
      true >>in <out <err
    elif [ "$ticks" -lt 600 ]; then
      echo "$name" | put "$base.door"
      [ ! -p "$base.bell" ] || echo | put "$base.bell"
    else
      echo 'the job script is not responding; the job may be suspended' >&2
      break
    fi
    sleep 0.1
  done
  kill -s KILL 0
}
exec 3>&1 4<&0
# shellcheck disable=SC2016 # The inner shell expands the variables.
{
  attend >/dev/null 3>&1 &
  attending=$!
  { (store in); echo 1 | put closed; } <&4 >/dev/null 3>&1 &
  follow "$attending" <err >&2 &
  errors=$!
  follow "$attending" <out >&3 &
  wait "$attending"
  wait "$errors" "$!"
  dd if=end iflag=nofollow,nonblock bs=8 count=1 status=none
} | setsid sh -c '
  read -r code
  for try in 1 2 3 4 5; do
    rm -rf "$1" && break
    sleep 1
  done
  exit "${code:-137}"
' gridnode-leave "$PWD" >/dev/null 2>&1 3>&- 4<&-

# Stores standard input as a file of a task, for `gridnode job put`. It starts in the task's directory.
#
# The arguments are the file's directory, name, size and mode, and a temporary name. The file gets
# its name only when it is complete. A link must not lead out of the task's directory.
# shellcheck shell=sh

# Standard error also has the messages of the scheduler's launcher.
exec 2>&1

fail() {
  printf '%s\n' "$1"
  exit 1
}

top=$(pwd -P) || exit 1
cd -P -- "./$1" 2>/dev/null || fail 'its directory does not exist in the task'
case $(pwd -P)/ in
  "${top%/}"/*) ;;
  *) fail "a link leads out of the task's directory" ;;
esac
[ ! -d "./$2" ] || fail 'it is a directory in the task'
trap 'rm -f "./$5"' EXIT
trap 'exit 1' HUP INT TERM
umask 077
set -C
head -c "$3" >"./$5" || exit 1
[ "$(wc -c <"./$5")" -eq "$3" ] || fail 'the transfer was interrupted'
chmod "$4" "./$5" || exit 1
# The file may end the task, which kills this shell before it can exit.
echo "$5 complete"
mv -f "./$5" "./$2" && echo "$5 stored"

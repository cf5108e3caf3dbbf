# Prepares the first shell in a view of Apptainer, which then runs the command (launch.sh).
#
# Apptainer forwards signals to this shell, although their sender also reaches the command. The
# shell therefore stays between them and ignores signals, as bubblewrap does.
#
# Parameters: gn_signals; gn_directory; gn_sealed, the read-only paths as shell words.
# shellcheck shell=sh

# shellcheck disable=SC2086 # The signals are separate words.
trap '' $gn_signals
gn_fail() {
  echo "gridnode: the task cannot start: Apptainer $1" >&2
  exit 125
}
# Apptainer only warns about these.
[ -c /dev/null ] || gn_fail 'does not provide /dev'
gn_check() {
  for gn_path; do
    [ ! -w "$gn_path" ] || { [ ! -d "$gn_path" ] && [ ! -f "$gn_path" ]; } ||
      gn_fail "cannot mount $gn_path read-only"
  done
}
eval "gn_check $gn_sealed"
cd "$gn_directory" || exit 125
unset OLDPWD
export PWD

# Defines gn_quote, which prints its argument as one quoted word, and gn_add, which appends its
# arguments to the command in gn_call, for eval.
# shellcheck shell=sh

gn_quote() {
  case $1 in
    *\'*) (
      set -f
      # shellcheck disable=SC2089 # The quote is a separator.
      gn_text=$1\' IFS=\'
      # shellcheck disable=SC2086,SC2090 # The quotes separate the parts.
      set -- $gn_text
      printf "'%s'" "$1"
      shift
      printf "\\\\''%s'" "$@"
    ) ;;
    *) printf "'%s'" "$1" ;;
  esac
}
gn_add() {
  for gn_one; do
    gn_n=$((gn_n + 1))
    eval "gn_$gn_n=\$gn_one"
    gn_call="$gn_call \"\$gn_$gn_n\""
  done
}

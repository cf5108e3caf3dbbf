# Defines gn_quote, which prints its argument as one quoted word, and gn_add, which appends its
# arguments to the command in gn_call, for eval.
# shellcheck shell=sh

gn_quote() {
  case $1 in
    *\'*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")" ;;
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

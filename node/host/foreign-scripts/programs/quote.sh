# Defines the function that prints its argument as one quoted word.
# shellcheck shell=sh

gn_quote() {
  case $1 in
    *\'*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")" ;;
    *) printf "'%s'" "$1" ;;
  esac
}

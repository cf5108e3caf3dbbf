# Lists exported variables without starting a program. It follows quote.sh.
# shellcheck shell=sh

# Sets gn_exported to their names. A line of a value may add a name that is not set.
gn_find_exports() {
  gn_exported= gn_ifs=$IFS IFS='
'
  set -f
  for gn_line in $(export -p); do
    case $gn_line in 'export '*=*) ;; *) continue ;; esac
    gn_line=${gn_line%%=*}
    case ${gn_line#export } in *[!A-Za-z0-9_]*) ;; *) gn_exported=$gn_exported${gn_line#export} ;; esac
  done
  set +f
  IFS=$gn_ifs
}
# Prints a command that exports each of those variables whose name matches a pattern of `case`.
gn_print_exports() {
  eval "for gn_name in \$gn_exported; do case \$gn_name in $1) gn_print_export ;; esac; done"
}
gn_print_export() {
  eval "[ -n \"\${$gn_name+set}\" ] && set -- \"\$$gn_name\"" || return 0
  printf 'export %s=' "$gn_name"
  gn_quote "$1"
  echo
}

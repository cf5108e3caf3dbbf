# Defines the function that replaces the shell by a command. Like srun, it falls back to a file in
# the current directory if the command is not on the PATH.
# shellcheck shell=sh

gn_exec() {
  case $1 in */*) ;; *)
    gn_found=$(command -v -- "$1")
    if [ -z "$gn_found" ] && [ -f "$1" ]; then gn_found=./$1; shift; set -- "$gn_found" "$@"; fi ;;
  esac
  exec "$@"
}

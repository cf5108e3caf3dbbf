# shellcheck shell=bash
# [TRUST-2] Makes each Lua and Tcl interpreter of this shell read the guard first. A profile or a module
# may set the same variables, so a trap restores them before every command, and keeps their values.

export GRIDNODE_MODULE_GUARD=${BASH_SOURCE[0]%/*}

gridnode_keep() {
  [[ ${!1-} = "$2" ]] || export "GRIDNODE_UNGUARDED_$1=${!1-}"
  export "$1=$2"
}

# The cache of Environment Modules contains the code of modulefiles.
gridnode_guard() {
  gridnode_keep LUA_INIT "@$GRIDNODE_MODULE_GUARD/init.lua"
  gridnode_keep TCL_LIBRARY "$GRIDNODE_MODULE_GUARD"
  gridnode_keep MODULES_IGNORE_CACHE 1
  unset "${!LUA_INIT_@}"
}

# Gives the variables the values that they would have without the guard.
gridnode_unguard() {
  trap - DEBUG
  local name kept
  for name in LUA_INIT TCL_LIBRARY MODULES_IGNORE_CACHE; do
    kept=GRIDNODE_UNGUARDED_$name
    if [[ -n ${!kept-} ]]; then export "$name=${!kept}"; else unset "$name"; fi
    unset "$kept"
  done
  unset GRIDNODE_MODULE_GUARD
}

set -T
trap gridnode_guard DEBUG

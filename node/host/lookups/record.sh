# shellcheck shell=sh
# Starts the recorder in the task's directory [MISS-1]: record --task IGNORED|--step COMMAND...
# A node on which it does not run, such as one of another architecture, runs the command without it,
# unless the task is checked [ISOLATE-3].
# `record --copy` only copies the linked inputs. This file follows copy-linked.sh.

gn_mode=$1
shift
[ "$gn_mode" != --task ] || shift
# [HOST-9] The C library may reject the files of another version, which the record then shows.
if [ "$gn_mode" = --task ] && [ -d .gridnode-locales ] && [ -n "$(locale 2>&1 >/dev/null)" ]; then
  export LOCPATH="$PWD/.gridnode-locales"
fi
if [ "$gn_mode" = --copy ] || ! .gridnode/recorder --check 2>/dev/null; then
  case $gn_mode,$GRIDNODE_RECORD_LOOKUPS, in --task,*,required,* | --step,*,required,*)
    [ ! -e .gridnode/lookups-intact ] || true >.gridnode/lookups-intact
    [ "$gn_mode" = --step ] || echo >.gridnode/record-refused
    echo 'gridnode: the task cannot start: the recorder does not run on this node' >&2
    exit 125
    ;;
  esac
  gn_copy_linked '' || {
    echo 'the inputs could not be copied' >>.gridnode/record-conflict
    echo 'gridnode: the command cannot start: its inputs could not be copied' >&2
    exit 125
  }
  [ "$gn_mode" != --copy ] || exit 0
  [ ! -e .gridnode/lookups-intact ] || true >.gridnode/lookups-intact || exit 125
  exec "$@"
fi
case $gn_mode,$GRIDNODE_RECORD_LOOKUPS, in --task,*,moved,*) gn_mode=--moved-task ;; esac
# git would otherwise stop at the mount point of the job's directory, without a lookup.
export GIT_DISCOVERY_ACROSS_FILESYSTEM="${GIT_DISCOVERY_ACROSS_FILESYSTEM:-1}"
# [HOST-2] git would otherwise rewrite its index with the inode numbers and owners of the copies.
export GIT_CONFIG_PARAMETERS="'core.checkstat=minimal' 'core.trustctime=false'${GIT_CONFIG_PARAMETERS:+ $GIT_CONFIG_PARAMETERS}"
export GIT_OPTIONAL_LOCKS="${GIT_OPTIONAL_LOCKS:-0}"
# bash examines this directory of the host at its start, which would count as a lookup of the job.
unset OLDPWD
exec .gridnode/recorder "$gn_mode" "$@"

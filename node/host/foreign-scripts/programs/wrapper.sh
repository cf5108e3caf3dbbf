# The wrapper of one of the host's launchers (host-launchers.ts). It follows file-pattern.sh and quote.sh.
#
# Parameters: `gn_program` (the real launcher), `gn_shell`, `gn_seen`, `gn_real`, `gn_roots` (the
# directory of the task's roots), `gn_held` (a sed program for system-entry.ts's names), and any
# of the following. Lists are shell patterns.
#
# - `gn_flags`: options without a separate value.
# - `gn_chdir`, `gn_files`: options whose value is the directory, or a file that the host opens.
# - `gn_hosts`: 1 if a host name precedes the command, unless one of `gn_host_lists` is given.
# - `gn_remote_shell`: a shell on the other node parses the command.
# - `gn_cores`: the cores on each node, if the job has no task count.
# - `gn_separator`: the word between the components of a heterogeneous step.
# shellcheck shell=sh

echo $$ >>"$gn_seen/.gridnode/steps"
gn_name=${gn_program##*/} gn_step=$gn_real/.gridnode/step
# The recorder takes this lookup as a report of processes that it will not see.
gn_unrecorded() { [ -e "$gn_seen/.gridnode/lookups-bypassed" ]; }
# [OUTSIDE-1] After this one, the launcher may reach the scheduler's daemons.
[ -e "$gn_seen/.gridnode/lookups-scheduler" ] || :
[ "$gn_seen" != "$gn_real" ] || [ "$gn_name" = srun ] || { gn_unrecorded; exec "$gn_program" "$@"; }
set -f
eval "$GRIDNODE_VIEW"
gn_is() {
  # shellcheck disable=SC2254 # The list consists of patterns.
  for gn_pattern in $2; do case $1 in $gn_pattern) return 0 ;; esac; done
  return 1
}
gn_is_flag() {
  gn_is "$1" "$gn_flags" && return
  case $gn_name$1 in srun--wait) return 1 ;; srun--*) ;; *) return 1 ;; esac
  # srun accepts abbreviations, and plugins add options.
  case " $gn_flags" in *" $1"*) return 0 ;; esac
  : "${gn_help=$("$gn_program" --help 2>/dev/null)}"
  case $gn_help in *" $1="*) return 1 ;; *"  $1  "* | *", $1  "* | *" $1[="*) return 0 ;; esac
  return 1
}
# Sets gn_path to the path that a process outside the view must use.
gn_outside() {
  gn_path=$1
  eval "for gn_copy in $gn_copies; do"'
    case $1/ in "$gn_copy"/*) gn_path=$gn_real/$gn_roots$1 ;; esac
  done'
  case $1/ in "$gn_seen"/*) gn_path=$gn_real${1#"$gn_seen"} ;; esac
}
# slurmstepd opens a task's own output without the recorder. A link with such a name must already be a
# copy [FILE-3], and a stub must have its content [SUPPLY-3]. Opens the entries of the list $1 that match
# the name $2 as slurmstepd will, so that the record has the write. The list avoids a directory
# listing, which would be recorded.
gn_open_listed() (
  [ -s "$gn_seen/.gridnode/record-$1" ] || exit 0
  cd -P -- "$gn_seen" && export GN_SEEN="$PWD/" GN_ROOTS="$gn_roots/"
  case $2 in /*) gn_head=${2%%\%*} ;; *) gn_head=$gn_cwd/${2%%\%*} ;; esac
  cd -P -- "${gn_head%/*}/" 2>/dev/null || exit 0
  export GN_DIRECTORY="${PWD%/}/" GN_NAME="${gn_head##*/}%${2#*\%}"
  tr '\0' '\n' <"$gn_seen/.gridnode/record-$1" | awk '
    BEGIN {
      nodes = ENVIRON["SLURM_JOB_NODELIST"]; gsub(/\[[^]]*\]/, "[0-9]+", nodes); gsub(/,/, "|", nodes)
      name = ENVIRON["GN_NAME"]; gsub(/\/(\.?\/)+/, "/", name); gsub(/[][(){}.*+?^$|\\]/, "\\\\&", name)
      gsub(/%%/, "\n", name); gsub(/%J/, "%j(\\.%s)?", name)
      gsub(/%[0-9]*N/, "(" nodes ")", name); gsub(/%[0-9]*[xu]/, "[^/]+", name)
      gsub(/%[Aabjnst]/, "(0|[1-9][0-9]*)", name); gsub(/%[0-9]+[AJabjnst]/, "[0-9]+", name)
      gsub(/\n/, "%", name)
    }
    {
      sub(/^[^ ]* [^ ]* [^ ]* [^ ]* /, "")
      path = index($0, ENVIRON["GN_ROOTS"]) == 1 ? substr($0, length(ENVIRON["GN_ROOTS"])) : ENVIRON["GN_SEEN"] $0
      at = length(ENVIRON["GN_DIRECTORY"])
      if (substr(path, 1, at) == ENVIRON["GN_DIRECTORY"] && substr(path, at + 1) ~ "^" name "$") print path
    }' | while IFS= read -r gn_file; do [ ! -w "$gn_file" ] || true <>"$gn_file"; done
)
# `--chdir` may follow the option that names a file.
gn_open_outputs() {
  eval "set -- $gn_outputs"
  for gn_output; do
    gn_open_listed linked "$gn_output"
    ! gn_is "$gn_output" "$gn_of_task" || gn_open_listed stubs "$gn_output"
  done
  gn_outputs=
}
gn_option() {
  gn_path=$3
  case $1 in
    -c | --cpus-per-t*) gn_cpus=$3 ;;
    -N | --nodes) gn_nodes=${3%%-*} ;;
    -n | --ntasks* | --tasks*) gn_cores= ;;
  esac
  if gn_is "$1" "$gn_chdir"; then
    case $3 in /*) gn_cwd=$3 ;; *) gn_cwd=$(pwd -P)/$3 ;; esac
    gn_outside "$gn_cwd"
  elif gn_is "$1" "$gn_files"; then
    # The host's srun would insert the ID and the name that the job has there.
    [ "$gn_name" != srun ] || [ -z "$gn_own_job" ] || gn_expand "$3"
    # The recorder ignores what a program of the host does not find [SYSTEM-7].
    case ${gn_system:+$1} in -i | --inp*) [ -e "$gn_path" ] ;; esac
    case $1:$gn_path in -i:* | --inp*) ;; *%*) gn_outputs="$gn_outputs $(gn_quote "$gn_path")" ;; esac
    # srun opens a file of the whole step itself, and a root may cover the real path in the view.
    if [ -d "$gn_real" ] || ! gn_is "$gn_name$1" 'srun-[eio] srun--err* srun--inp* srun--ou*' ||
      gn_is "$gn_path" "$gn_of_task"; then gn_outside "$gn_path"; fi
  elif [ "${gn_system:+$1}" = --export ]; then gn_path=$(printf '%s\n' "$3" | sed -E "$gn_held")
  elif [ "$gn_name$1=$3" = "srun--jobid=$gn_own_job" ]; then gn_path=$SLURM_JOB_ID
  elif gn_is "$1" "$gn_host_lists"; then gn_hosts=0; fi
  if [ "$2" = ' ' ]; then gn_add "$1" "$gn_path"; else gn_add "$1$2$gn_path"; fi
}
gn_command() {
  gn_open_outputs
  if [ "$gn_name" = srun ]; then
    gn_outside "$gn_cwd"
    # The directory may exist only in the view, and the step program changes to it anyway.
    [ "$gn_seen" = "$gn_real" ] || [ "$gn_path" != "$gn_cwd" ] || gn_path=$gn_real
    gn_add "--chdir=$gn_path"
  fi
  gn_add $gn_end
  if [ -n "$gn_container" ]; then
    gn_unrecorded
    gn_add "$1"
  elif [ -n "$gn_programs" ]; then
    gn_file=$(mktemp "$gn_seen/.gridnode/step.XXXXXX") &&
      GN_STEP="$(gn_quote "$gn_step") $(gn_quote "$gn_cwd")" awk '
        /^[ \t]*#/ || !match($0, /[^ \t][ \t]/) || more { more = /\\$/; print; next }
        { more = /\\$/; print substr($0, 1, RSTART), ENVIRON["GN_STEP"], substr($0, RSTART + 1) }
      ' "$1" >"$gn_file" || exit 1
    gn_add "$gn_file"
  else gn_add "$gn_step" "$gn_cwd" "$1"; fi
}
gn_outputs= gn_of_task='*%[tnN]* *%[0-9][tnN]* *%[0-9][0-9][tnN]*'
gn_n=0 gn_call= gn_cwd=$(pwd -P) gn_end= gn_cpus=$SRUN_CPUS_PER_TASK gn_nodes=$SLURM_JOB_NUM_NODES
while [ $# -gt 0 ]; do
  case $1 in
    --multi*) gn_programs=1 ;;
    --container | --container=* | --container-image* | --container-name*) gn_container=1 ;;
    -noshell | -no-shell) gn_remote_shell= ;;
  esac
  case ${gn_end:+command}$1 in
    --) gn_end=-- ;;
    -?*)
      if gn_is "$1" '--*=*'; then gn_option "${1%%=*}" = "${1#*=}"
      elif gn_is "$gn_name$1" 'srun-[EHOQVXZhlsuv]*[ABCDGJLMNRSTWacdeimnopqrtwx]' &&
        ! gn_is "${1%?}" '-*[!EHOQVXZhlsuv]*'; then
        gn_add "${1%?}"; gn_option "-${1#"${1%?}"}" ' ' "$2"; shift
      elif gn_is_flag "$1" || [ $# -eq 1 ]; then gn_add "$1"
      elif gn_is "$1" '--* -?' || gn_is "$gn_name$1" 'qrsh* aprun-c[cp] aprun-s[ln]'; then
        gn_option "$1" ' ' "$2"; shift
      else gn_rest=${1#-?}; gn_option "${1%"$gn_rest"}" '' "$gn_rest"; fi ;;
    *)
      if [ "${gn_hosts:-0}" -gt 0 ] || [ "$1" = "$gn_separator" ]; then gn_hosts=0; gn_add "$1"
      elif [ -n "$gn_remote_shell" ]; then
        gn_file=$(mktemp "$gn_seen/.gridnode/step.XXXXXX") &&
          printf 'cd %s\n%s\n' "$(gn_quote "$gn_cwd")" "$*" >"$gn_file" || exit 1
        # shellcheck disable=SC2086 # gn_shell may include an option.
        gn_add "$(gn_quote "$gn_step")" . $gn_shell ".gridnode/${gn_file##*/}"
        break
      else
        gn_command "$1"
        shift
        gn_end= gn_used=0
        for gn_word; do
          gn_add "$gn_word"
          gn_used=$((gn_used + 1))
          [ -z "$gn_separator" ] || [ "$gn_word" != "$gn_separator" ] || break
        done
        shift "$gn_used"
        continue
      fi ;;
  esac
  [ $# -eq 0 ] || shift
done
# [VAR-13] srun would divide the cores that this host has allocated, which may be more.
case ${gn_cores:+$gn_cpus:$gn_nodes} in '' | [0:]* | *:0* | *: | *[!0-9:]*) ;; *)
  gn_each=$((gn_cores / gn_cpus))
  [ "$gn_each" -eq 0 ] || export SLURM_NTASKS=$((gn_each * gn_nodes)) SLURM_NPROCS=$((gn_each * gn_nodes)) ;;
esac
# slurmstepd replaces a TMPDIR that it cannot create outside the view. step.sh restores the path.
[ "${TMPDIR:+$gn_name}" != srun ] || { gn_outside "$TMPDIR"; TMPDIR=$gn_path; }
eval "exec \"\$gn_program\" $gn_call"

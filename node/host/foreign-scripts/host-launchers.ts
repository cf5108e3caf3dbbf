// Wraps the launchers of the host's scheduler (srun, pbsdsh, blaunch and others) for a script of
// any dialect [VAR-5]. A wrapper passes the scheduler's variables, which the script does not see,
// to the launcher and inserts `.gridnode/step` before the command. The generated code is part of
// the preface.

import { rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import { stepProgram } from './step.ts'

interface HostScheduler {
  /** A variable that is set only in a job of this scheduler. */
  readonly job: string
  /** The variables that its launchers need, as an extended regular expression. */
  readonly variables: string
  /** The argument syntax of each launcher, as assignments for `wrapperProgram`. */
  readonly launchers: Readonly<Record<string, string>>
}

/** The options of srun(1) that take no separate value, in Slurm 20.11 to 25.05. */
const srunFlags =
  '-[EHIKOQVXZhklsuv]* --bcast --clear-env --compress --consolidate-segments ' +
  '--contiguous --disable-status --exact --exclusive --external-launcher --help --hold ' +
  '--immediate --interactive --kill-on-bad-exit --label --multi-prog --nice --no-allocate ' +
  '--no-kill --oom-kill-step --overcommit --overlap --oversubscribe --preserve-env --propagate ' +
  '--pty --quiet --quit-on-interrupt --reboot --resv-ports --spread-job --spread-segments ' +
  '--stepmgr --test-only --unbuffered --usage --use-min-nodes --verbose --version ' +
  '--wait-for-children --whole --x11'

const schedulers: readonly HostScheduler[] = [
  {
    job: 'SLURM_JOB_ID',
    variables: 'SLURM_[A-Z0-9_]*',
    launchers: {
      srun: `gn_flags='${srunFlags}' gn_chdir='-D --chdir' gn_separator=:
gn_files='-[eio] --error --input --output --task-prolog --task-epilog'`,
    },
  },
  {
    job: 'PBS_JOBID',
    variables: 'PBS_[A-Z0-9_]*',
    launchers: {
      pbsdsh: "gn_flags='-[Eosuv] --version'",
      pbs_tmrsh: "gn_flags='-n --version' gn_hosts=1 gn_remote_shell=1",
      aprun: `gn_separator=: gn_flags='-[BCTbq] -ss --batch-args --bypass-app-transfer --quiet
--reconnect --strict-memory-containment --sync-output'`,
    },
  },
  {
    job: 'LSB_JOBID',
    variables: 'LSB_[A-Z0-9_]*',
    launchers: {
      blaunch: `gn_flags='-[Vhn] -use-login-shell -no-shell' gn_hosts=1 gn_remote_shell=1
gn_host_lists='-u -z'`,
      jsrun: "gn_flags='-i --immediate' gn_chdir='-h --chdir' gn_files='-[kot] --stdio_std???'",
    },
  },
  {
    job: 'SGE_JOB_SPOOL_DIR',
    variables: 'SGE_[A-Z0-9_]*|JOB_ID|PE|PE_HOSTFILE|QUEUE|TMPDIR',
    launchers: {
      qrsh: `gn_flags='-inherit -nostdin -noshell -V -verbose -cwd -notify -help' gn_hosts=1
gn_remote_shell=1`,
    },
  },
]

/** Shell function that prints its argument as one quoted word. */
const quoting = `gn_quote() {
  case $1 in
    *\\'*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\\\\\''/g")" ;;
    *) printf "'%s'" "$1" ;;
  esac
}`

/**
 * Body of a wrapper. Its header sets `gn_program` (the real launcher), `gn_shell`, `gn_seen`,
 * `gn_real`, `gn_own_job` (the job id that the script sees), and any of the following.
 * Lists are shell patterns.
 *
 * - `gn_flags`: options without a separate value.
 * - `gn_chdir`, `gn_files`: options whose value is the directory, or a file that the host opens.
 * - `gn_hosts`: 1 if a host name precedes the command, unless one of `gn_host_lists` is given.
 * - `gn_remote_shell`: a shell on the other node parses the command.
 * - `gn_separator`: the word between the components of a heterogeneous step.
 */
const wrapperProgram = `echo $$ >>"$gn_seen/.gridnode/steps"
gn_name=\${gn_program##*/} gn_step=$gn_real/.gridnode/step
[ "$gn_seen" != "$gn_real" ] || [ "$gn_name" = srun ] || exec "$gn_program" "$@"
set -f
eval "$GRIDNODE_VIEW"
${quoting}
gn_add() {
  for gn_one; do
    gn_n=$((gn_n + 1))
    eval "gn_$gn_n=\\$gn_one"
    gn_call="$gn_call \\"\\$gn_$gn_n\\""
  done
}
gn_is() {
  for gn_pattern in $2; do case $1 in $gn_pattern) return 0 ;; esac; done
  return 1
}
gn_is_flag() {
  gn_is "$1" "$gn_flags" && return
  case $gn_name$1 in srun--wait) return 1 ;; srun--*) ;; *) return 1 ;; esac
  # srun accepts abbreviations, and plugins add options.
  case " $gn_flags" in *" $1"*) return 0 ;; esac
  : "\${gn_help=$("$gn_program" --help 2>/dev/null)}"
  case $gn_help in *" $1="*) return 1 ;; *"  $1  "* | *", $1  "* | *" $1[="*) return 0 ;; esac
  return 1
}
# Sets gn_path to the path that a process outside the view must use.
gn_outside() {
  gn_path=$1
  eval "for gn_copy in $gn_copies; do"'
    case $1/ in "$gn_copy"/*) gn_path=$gn_real/${rootsDirectory}$1 ;; esac
  done'
  case $1/ in "$gn_seen"/*) gn_path=$gn_real\${1#"$gn_seen"} ;; esac
}
gn_option() {
  gn_path=$3
  if gn_is "$1" "$gn_chdir"; then
    case $3 in /*) gn_cwd=$3 ;; *) gn_cwd=$(pwd -P)/$3 ;; esac
    gn_outside "$gn_cwd"
  elif gn_is "$1" "$gn_files"; then gn_outside "$3"
  elif [ "$gn_name$1=$3" = "srun--jobid=$gn_own_job" ]; then gn_path=$SLURM_JOB_ID
  elif gn_is "$1" "$gn_host_lists"; then gn_hosts=0; fi
  if [ "$2" = ' ' ]; then gn_add "$1" "$gn_path"; else gn_add "$1$2$gn_path"; fi
}
gn_command() {
  if [ "$gn_name" = srun ]; then
    gn_outside "$gn_cwd"
    # The directory may exist only in the view, and the step program changes to it anyway.
    [ "$gn_seen" = "$gn_real" ] || [ "$gn_path" != "$gn_cwd" ] || gn_path=$gn_real
    gn_add "--chdir=$gn_path"
  fi
  gn_add $gn_end
  if [ -n "$gn_container" ]; then gn_add "$1"
  elif [ -n "$gn_programs" ]; then
    gn_file=$(mktemp "$gn_seen/.gridnode/step.XXXXXX") &&
      GN_STEP="$(gn_quote "$gn_step") $(gn_quote "$gn_cwd")" awk '
        /^[ \\t]*#/ || !match($0, /[^ \\t][ \\t]/) || more { more = /\\\\$/; print; next }
        { more = /\\\\$/; print substr($0, 1, RSTART), ENVIRON["GN_STEP"], substr($0, RSTART + 1) }
      ' "$1" >"$gn_file" || exit 1
    gn_add "$gn_file"
  else gn_add "$gn_step" "$gn_cwd" "$1"; fi
}
gn_n=0 gn_call= gn_cwd=$(pwd -P) gn_end=
while [ $# -gt 0 ]; do
  case $1 in
    --multi*) gn_programs=1 ;;
    --container | --container=* | --container-image* | --container-name*) gn_container=1 ;;
    -noshell | -no-shell) gn_remote_shell= ;;
  esac
  case \${gn_end:+command}$1 in
    --) gn_end=-- ;;
    -?*)
      if gn_is "$1" '--*=*'; then gn_option "\${1%%=*}" = "\${1#*=}"
      elif gn_is "$gn_name$1" 'srun-[EHOQVXZhlsuv]*[ABCDGJLMNRSTWacdeimnopqrtwx]' &&
        ! gn_is "\${1%?}" '-*[!EHOQVXZhlsuv]*'; then gn_add "$1" "$2"; shift
      elif gn_is_flag "$1" || [ $# -eq 1 ]; then gn_add "$1"
      elif gn_is "$1" '--* -?' || gn_is "$gn_name$1" 'qrsh* aprun-c[cp] aprun-s[ln]'; then
        gn_option "$1" ' ' "$2"; shift
      else gn_rest=\${1#-?}; gn_option "\${1%"$gn_rest"}" '' "$gn_rest"; fi ;;
    *)
      if [ "\${gn_hosts:-0}" -gt 0 ] || [ "$1" = "$gn_separator" ]; then gn_hosts=0; gn_add "$1"
      elif [ -n "$gn_remote_shell" ]; then
        gn_file=$(mktemp "$gn_seen/.gridnode/step.XXXXXX") &&
          printf 'cd %s\\n%s\\n' "$(gn_quote "$gn_cwd")" "$*" >"$gn_file" || exit 1
        gn_add "$(gn_quote "$gn_step")" . $gn_shell ".gridnode/\${gn_file##*/}"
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
eval "exec \\"\\$gn_program\\" $gn_call"
`

/**
 * The wrappers and the step program run in bash if it is installed, because dash removes exported
 * functions from the environment. With -p, bash passes them on and ignores BASH_ENV.
 */
export const shellChoice = `gn_shell=/bin/sh
[ ! -x /bin/bash ] || gn_shell='/bin/bash -p'`

/**
 * Returns shell code that writes the wrappers. It must run while the host's variables are still
 * set.
 *
 * @param around shell lines that the srun wrapper runs before and after it restores those variables
 */
export function wrapperSetup(around: { readonly before: string; readonly after: string }): string {
  const wraps = schedulers.map(
    ({ job, variables, launchers }) => `if [ -n "$${job}" ]; then
${Object.entries(launchers)
  .map(([name, syntax]) => {
    const { before, after } = name === 'srun' ? around : { before: '', after: '' }
    return `  gn_wrap ${name} '${variables}' '${before}' "${after}\n${syntax}"`
  })
  .join('\n')}
fi`,
  )
  return `${quoting}
gn_real=\${GRIDNODE_VIEW_OF:-$PWD} gn_wrapped=
gn_host_path=\${GRIDNODE_HOST_PATH:-$PATH}
gn_header() {
  printf '#!%s\\ngn_shell=%s gn_seen=%s gn_real=%s\\n' "$gn_shell" "'$gn_shell'" \\
    "$(gn_quote "$PWD")" "$(gn_quote "$gn_real")"
  printf 'export GRIDNODE_VIEW=%s\\n' "$(gn_quote "$GRIDNODE_VIEW")"
}
gn_wrap() {
  gn_program=$PWD/.gridnode/real/$1
  [ -s "$gn_program" ] || gn_program=$(
    PATH=$gn_host_path:\${SGE_BINARY_PATH:-/}:\${LSF_BINDIR:-/}:\${PBS_EXEC:-/opt/pbs}/bin
    command -v "$1") || return 0
  {
    gn_header
    printf 'gn_own_job=$SLURM_JOB_ID gn_program=%s\\n%s\\n' "$(gn_quote "$gn_program")" "$3"
    export -p | grep -E "^export ($2)=.*[^\\\\]$" | grep -v "='[^']*$" | grep -v '="[^"]*$'
    printf '%s\\n' "$4"
    cat <<'GN_PROGRAM_END'
${wrapperProgram}GN_PROGRAM_END
  } >".gridnode/bin/$1"
  chmod 700 ".gridnode/bin/$1"
  gn_wrapped="$gn_wrapped $1 "
}
${wraps.join('\n')}
gn_slurm_job=$SLURM_JOB_ID`
}

/** The variables that identify the job. A step gets the script's values, not the host's. */
const identity =
  'SLURM_(JOB_?ID|JOB_(NAME|USER|ACCOUNT|PARTITION)|CLUSTER_NAME|RESTART_COUNT|' +
  '(ARRAY|SUBMIT)_[A-Z_]*)|PBS_(JOBID|JOBNAME|ARRAY[A-Z_]*|O_WORKDIR|NODEFILE)|' +
  'LSB_JOB(ID|INDEX|NAME)|LS_SUBCWD|JOB_(ID|NAME)|SGE_(TASK_[A-Z]*|O_WORKDIR)'

/**
 * Shell code that writes the step program. It must run after the script's variables are set.
 * Without Slurm, Open MPI starts its daemons through a library or ssh, so it is configured to start
 * them as steps.
 */
export const stepSetup = `if [ -n "$gn_wrapped" ] || [ "$gn_real" != "$PWD" ]; then
  {
    gn_header
    printf 'export GRIDNODE_HOST_PATH=%s\\ngn_identity() {\\n' "$(gn_quote "$gn_host_path")"
    echo 'unset SLURM_ARRAY_JOB_ID SLURM_ARRAY_TASK_ID SLURM_ARRAY_TASK_COUNT'
    echo 'unset SLURM_ARRAY_TASK_MIN SLURM_ARRAY_TASK_MAX SLURM_ARRAY_TASK_STEP'
    for gn_name in $(env | sed -n -E 's/^(${identity})=.*/\\1/p'); do
      eval "gn_value=\\$$gn_name"
      printf 'export %s=' "$gn_name"; gn_quote "$gn_value"; echo
    done
    echo '}'
    cat <<'GN_PROGRAM_END'
${stepProgram}GN_PROGRAM_END
  } >.gridnode/step
  chmod 700 .gridnode/step
fi
if [ "$gn_real" != "$PWD" ] && [ -z "$gn_slurm_job" ] && [ "$gn_nodes" != "\${gn_nodes#*
}" ]; then
  gn_agent="$gn_real/.gridnode/step ."
  export OMPI_MCA_orte_launch_agent="$gn_agent \${OMPI_MCA_orte_launch_agent:-orted}"
  export PRTE_MCA_prte_launch_agent="$gn_agent \${PRTE_MCA_prte_launch_agent:-prted}"
fi`

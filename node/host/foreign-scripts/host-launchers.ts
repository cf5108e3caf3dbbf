// Wraps the launchers of the host's scheduler (srun, pbsdsh, blaunch and others) for a script of
// any dialect [VAR-5]. A wrapper passes the scheduler's variables, which the script does not see,
// to the launcher and inserts `.gridnode/step` before the command. The generated code is part of
// the preface. It uses the shell's builtins, because each program costs a short task about 2 ms.

import { singleQuoted } from '../../../protocol/base/shell-word.ts'
import { rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import { heldPrefix, heldVariables } from '../../scheduler/system-entry.ts'
import { readProgram } from '../../system/program-file.ts'
import { makeExecutable } from './own-job.ts'
import { stepProgram, patternFunction } from './step.ts'

interface HostScheduler {
  /** A variable that is set only in a job of this scheduler. */
  readonly job: string
  /** The variables that its launchers need, as a pattern of `case`. */
  readonly variables: string
  /** The argument syntax of each launcher, as assignments for wrapper.sh. */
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
    variables: 'SLURM_*',
    launchers: {
      srun: `gn_flags='${srunFlags}' gn_chdir='-D --chdir' gn_separator=:
gn_files='-[eio] --er* --inp* --ou* --task-prolog --task-epilog'`,
    },
  },
  {
    job: 'PBS_JOBID',
    variables: 'PBS_*',
    launchers: {
      pbsdsh: "gn_flags='-[Eosuv] --version'",
      pbs_tmrsh: "gn_flags='-n --version' gn_hosts=1 gn_remote_shell=1",
      aprun: `gn_separator=: gn_flags='-[BCTbq] -ss --batch-args --bypass-app-transfer --quiet
--reconnect --strict-memory-containment --sync-output'`,
    },
  },
  {
    job: 'LSB_JOBID',
    variables: 'LSB_*',
    launchers: {
      blaunch: `gn_flags='-[Vhn] -use-login-shell -no-shell' gn_hosts=1 gn_remote_shell=1
gn_host_lists='-u -z'`,
      jsrun: "gn_flags='-i --immediate' gn_chdir='-h --chdir' gn_files='-[kot] --stdio_std???'",
    },
  },
  {
    job: 'SGE_JOB_SPOOL_DIR',
    variables: 'SGE_*|JOB_ID|PE|PE_HOSTFILE|QUEUE|TMPDIR',
    launchers: {
      qrsh: `gn_flags='-inherit -nostdin -noshell -V -verbose -cwd -notify -help' gn_hosts=1
gn_remote_shell=1`,
    },
  },
]

export const launcherNames = schedulers.flatMap(({ launchers }) => Object.keys(launchers))

const quoting = readProgram('./programs/quote.sh', import.meta.url)
const exportFunctions = readProgram('./programs/exports.sh', import.meta.url)

const wrapperProgram = `gn_roots=${rootsDirectory} gn_held='s/(^|,)(${heldVariables.join('|')})\\b/\\1${heldPrefix}\\2/g'
${quoting}
${readProgram('./programs/wrapper.sh', import.meta.url)}
`

/**
 * The wrappers and the step program run in bash if it is installed, because dash removes exported
 * functions from the environment. With -p, bash passes them on and ignores BASH_ENV.
 */
export const shellChoice = `gn_shell=/bin/sh
[ ! -x /bin/bash ] || gn_shell='/bin/bash -p'`

/**
 * Returns shell code that writes the wrappers and sets `gn_exported`. It must run while the host's
 * variables are still set.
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
${exportFunctions}
gn_find_exports
gn_real=\${GRIDNODE_VIEW_OF:-$PWD} gn_wrapped=
gn_host_path=\${GRIDNODE_HOST_PATH:-$PATH}
gn_header() {
  printf '#!%s\\ngn_shell=%s gn_seen=' "$gn_shell" "'$gn_shell'"; gn_quote "$PWD"
  printf ' gn_real='; gn_quote "$gn_real"
  printf '\\nexport GRIDNODE_VIEW='; gn_quote "$GRIDNODE_VIEW"; echo
}
gn_wrap() {
  gn_program=$PWD/.gridnode/real/$1
  [ -z "$GRIDNODE_OUTER_PATH" ] && [ -s "$gn_program" ] || gn_program=$(
    PATH=$gn_host_path:\${SGE_BINARY_PATH:-/}:\${LSF_BINDIR:-/}:\${PBS_EXEC:-/opt/pbs}/bin
    command -v "$1") || return 0
  {
    gn_header
    printf '%s\\ngn_program=' ${singleQuoted(patternFunction)}; gn_quote "$gn_program"
    printf '\\n%s\\n' "$3"
    gn_print_exports "$2"
    printf '%s\\n%s' "$4" ${singleQuoted(wrapperProgram)}
  } >".gridnode/bin/$1"
  gn_wrapped="$gn_wrapped $1 "
}
${wraps.join('\n')}
gn_slurm_job=$SLURM_JOB_ID`
}

/** The variables that identify the job. A step gets the script's values, not the host's. */
const identity = `SLURM_JOBID SLURM_JOB_ID SLURM_JOB_NAME SLURM_JOB_USER SLURM_JOB_[UG]ID
  SLURM_JOB_ACCOUNT SLURM_JOB_PARTITION SLURM_CLUSTER_NAME SLURM_RESTART_COUNT SLURM_ARRAY_*
  SLURM_SUBMIT_* PBS_JOBID PBS_JOBNAME PBS_ARRAY* PBS_O_WORKDIR PBS_NODEFILE LSB_JOBID
  LSB_JOBINDEX LSB_JOBNAME LS_SUBCWD JOB_ID JOB_NAME SGE_TASK_* SGE_O_WORKDIR`.replaceAll(
  /\s+/g,
  '|',
)

/**
 * Shell code that writes the step program, and makes it and the task's commands executable. It must
 * run after the script's variables are set.
 *
 * Without Slurm, Open MPI starts its daemons through a library or ssh, so it is configured to start
 * them as steps.
 */
export const stepSetup = `gn_step=
if [ -n "$gn_wrapped" ] || [ "$gn_real" != "$PWD" ]; then
  {
    gn_header
    printf 'export GRIDNODE_HOST_PATH='; gn_quote "\${GRIDNODE_OUTER_PATH:-$gn_host_path}"
    printf '\\ngn_identity() {\\n'
    echo 'unset SLURM_ARRAY_JOB_ID SLURM_ARRAY_TASK_ID SLURM_ARRAY_TASK_COUNT'
    echo 'unset SLURM_ARRAY_TASK_MIN SLURM_ARRAY_TASK_MAX SLURM_ARRAY_TASK_STEP'
    gn_find_exports
    gn_print_exports '${identity}'
    printf '}\\n%s' ${singleQuoted(stepProgram)}
  } >.gridnode/step
  gn_step=.gridnode/step
fi
${makeExecutable} .gridnode/bin/* $gn_step
if [ "$gn_real" != "$PWD" ] && [ -z "$gn_slurm_job" ] && [ "$gn_nodes" != "\${gn_nodes#*
}" ]; then
  gn_agent="$gn_real/.gridnode/step ."
  export OMPI_MCA_orte_launch_agent="$gn_agent \${OMPI_MCA_orte_launch_agent:-orted}"
  export PRTE_MCA_prte_launch_agent="$gn_agent \${PRTE_MCA_prte_launch_agent:-prted}"
fi`

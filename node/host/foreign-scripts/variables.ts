// Sets the variables that a script expects from its scheduler, whichever scheduler the host runs.
// The result is the preface: a POSIX shell script that runs in the task's directory before the job
// script.

import { shownId, type NumberedJob } from '../../../protocol/base/decimal-id.ts'
import type { Ranges } from '../../../protocol/base/ranges.ts'
import { singleQuoted } from '../../../protocol/base/shell-word.ts'
import {
  decodeVariables,
  type JobVariables,
  mpiTypeVariable,
} from '../../../protocol/rules/jobs/job-variables.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { signalText } from '../../../protocol/rules/jobs/process-settings.ts'
import { arrayVariables } from '../../../protocol/scripts/array-variables.ts'
import { shellChoice, stepSetup, wrapperSetup } from './host-launchers.ts'
import { aprunProgram, jsrunProgram, srunProgram } from './launcher.ts'
import { joined, manyNames, nodeFile, nodesSetup, slotsSetup } from './node-list.ts'
import { ownId, ownJobCommands } from './own-job.ts'
import { processSetup } from './process-setup.ts'
import { tasksPerNode } from './processes.ts'
import { isSetByPreface, selectsJob } from './scheduler-variables.ts'

interface TaskFacts extends NumberedJob {
  readonly document: JobDocument
  /** The task numbers of the entire array. */
  readonly tasks: Ranges
  readonly task: number
  readonly home: string
  readonly site: string
  readonly restarts?: number | undefined
}

/** A job without a dialect needs a preface only for the steps in its view. */
export function hasPreface({ dialect, seen_at: seenAt }: JobDocument): boolean {
  return dialect !== undefined || seenAt !== undefined
}

// The path is absolute, as under a scheduler, so that $0 is valid after a change of directory.
const runScript = 'exec "$PWD/.gridnode/script" "$@"\n'

/** [FORWARD-6] Lets a session signal only the script, as `scancel --batch` does. */
const pidSetup = 'echo "$$ $(LC_ALL=C readlink /proc/self/ns/pid 2>/dev/null)" >.gridnode/pid'

/** Returns the preface of a task, or undefined if the job needs none. */
export function dialectPreface(facts: TaskFacts): string | undefined {
  const { dialect } = facts.document
  if (!hasPreface(facts.document)) return undefined
  const { named, inherited } = variablesIn(facts.document)
  const brought = [...inherited, ...named]
    .filter(([name]) => isSetByPreface(name))
    .map(([name, value]) => `export ${name}=${singleQuoted(value)}`)
  if (dialect === undefined) {
    const launchers = launcherSetup(facts.document, [])
    return [
      '#!/bin/sh',
      nodesSetup,
      ownJobCommands(facts, named),
      ...launchers,
      ...brought,
      stepSetup,
      runScript,
    ].join('\n')
  }
  const given = new Set([...named.keys(), ...inherited.keys()])
  const own = variablesOf(facts, dialect).filter(([name]) => !named.has(name))
  const preserved = preservedPbsVariables(facts.document, dialect)
  for (const name of preserved) given.add(name)
  const lines = own.map(
    ([name, value]) =>
      `${preserved.includes(name) ? '[ -n "$PBS_JOBCOOKIE" ] || ' : ''}export ${name}=${value}`,
  )
  return [
    '#!/bin/sh',
    '# Sets the scheduler variables that the job script expects, and runs it.',
    nodesSetup,
    ownJobCommands(facts, named),
    ...launcherSetup(
      facts.document,
      own.map(([name]) => name),
    ),
    unsetHostVariables(facts, given),
    slotsSetup(facts.document),
    ...brought,
    ...lines,
    ...(lacksTaskCount(facts.document) ? ['unset SLURM_NTASKS SLURM_NPROCS'] : []),
    stepSetup,
    ...(dialect === 'slurm' ? [pidSetup] : [slurmNodesSetup()]),
    ...signalSetup(dialect, facts.document),
    ...processSetup(facts.document),
    runScript,
  ].join('\n')
}

/** [VAR-13] Returns whether a Slurm script has not requested a number of tasks. */
function lacksTaskCount(document: JobDocument): boolean {
  const { named } = variablesIn(document)
  const isStated =
    named.has('SLURM_NTASKS_PER_NODE') || (named.has('SLURM_NTASKS') && !document.implied_tasks)
  return document.dialect === 'slurm' && !isStated && !named.has('SLURM_HET_SIZE')
}

/** Caches the decoded variables, because all tasks of an array share one document. */
const decoded = new WeakMap<JobDocument, JobVariables>()

function variablesIn(document: JobDocument): JobVariables {
  if (!decoded.has(document)) decoded.set(document, decodeVariables(document))
  return decoded.get(document)!
}

/**
 * [VAR-2] An MPI built for PBS uses these variables to start processes on other nodes, so a
 * multi-node script keeps the values of a PBS host. Every job on such a host has a cookie.
 */
function preservedPbsVariables({ chunks = [] }: JobDocument, dialect: Dialect): readonly string[] {
  const nodes = chunks.reduce((sum, chunk) => sum + chunk.nodes, 0)
  if (nodes < 2 || (dialect !== 'pbs' && dialect !== 'torque')) return []
  return ['PBS_JOBID', 'PBS_JOBCOOKIE', 'PBS_NODENUM', 'PBS_TASKNUM', 'PBS_MOMPORT']
}

/**
 * [VAR-4] Returns shell code that sends the requested signal before the time limit. The script
 * replaces this shell, and each srun records its process id. A loop checks every few seconds
 * whether the script is still running.
 */
function signalSetup(
  dialect: Dialect,
  { signal, walltime_seconds: walltime }: JobDocument,
): string[] {
  if (!signal) return []
  const announced = `export GRIDNODE_SIGNAL=${signalText(signal)}`
  // Slurm sends such a signal immediately. In Grid Engine it is a warning, which terminates a
  // script that has no trap.
  if (dialect === 'grid_engine' && signal.seconds >= walltime) return [announced]
  const to = signal.to_script ? '$$' : '$(cat .gridnode/steps)'
  return [
    announced,
    `(
  gn_left=${Math.max(0, walltime - signal.seconds)}
  while kill -0 $$ && [ "$gn_left" -gt 0 ]; do
    gn_nap=$((gn_left > 10 ? 10 : gn_left))
    sleep "$gn_nap"
    gn_left=$((gn_left - gn_nap))
  done
  kill -s ${signal.name} ${to}
) </dev/null >/dev/null 2>&1 &`,
  ]
}

/** A variable and its value in shell syntax; literal values are single-quoted. */
type Assigned = readonly [name: string, value: string]

/** Grid Engine, PBS and LSF variables that lack the usual prefix. */
const plainNames =
  'ARC ENVIRONMENT JOB_ID JOB_NAME JOB_SCRIPT NCPUS NHOSTS NQUEUES NSLOTS PE ' +
  'PE_HOSTFILE QUEUE REQUEST RESTARTED TASK_ID LS_SUBCWD LS_JOBPID LS_EXEC_T'

/** Variables that commands use to locate their scheduler. They are not specific to a job. */
const settings = [
  'SLURM_CONF',
  'PBS_CONF_FILE',
  'PBS_EXEC',
  'PBS_HOME',
  'PBS_SERVER',
  'PBS_DEFAULT',
  'SGE_ROOT',
  'SGE_CELL',
  'SGE_CLUSTER_NAME',
  'SGE_QMASTER_PORT',
  'SGE_EXECD_PORT',
  'SGE_ARCH',
]

/** The launcher that a script of each dialect expects, for hosts that lack it. */
const emulations: Readonly<Partial<Record<Dialect, readonly [name: string, program: string]>>> = {
  slurm: ['srun', srunProgram],
  lsf: ['jsrun', jsrunProgram],
  pbs: ['aprun', aprunProgram],
  torque: ['aprun', aprunProgram],
}

/**
 * Variables that a script may specify in a different form than the request to Slurm did. srun
 * rejects both forms together, or uses the wrong one.
 */
const conflictingVariables = [
  'SLURM_MEM_PER_CPU',
  'SLURM_MEM_PER_GPU',
  'SLURM_CPUS_PER_GPU',
  'SLURM_NTASKS_PER_NODE',
]

/** [VAR-11] A single process needs no particular plugin. The code is escaped for double quotes. */
const anyMpiPlugin = String.raw`\"\$gn_program\" --mpi=list 2>&1 | grep -qwF -- \"\$${mpiTypeVariable}\" ||
  unset ${mpiTypeVariable}`

/**
 * Adds the launchers to PATH: wrappers for those of the host, and an emulation if the dialect's
 * launcher is not among them. The real srun gets none of the variables meant only for the script.
 */
function launcherSetup(document: JobDocument, exported: readonly string[]): string[] {
  const { dialect, cores } = document
  const { named } = variablesIn(document)
  const unset = (names: readonly string[]): string =>
    names.length === 0 ? '' : `unset ${names.join(' ')}`
  const before = unset([
    ...exported.filter((one) => one.startsWith('SLURM')),
    ...[...named.keys()].filter(selectsJob),
  ])
  const specified = named.has('SLURM_NTASKS_PER_NODE') ? 'SLURM_NTASKS_PER_NODE' : ''
  // A step with `-c` then divides these cores among its tasks.
  const divided = lacksTaskCount(document)
    ? `gn_cores=${document.chunks?.[0]?.cores ?? cores}\n`
    : ''
  const after =
    dialect === 'slurm'
      ? divided + unset(conflictingVariables.filter((one) => one !== specified))
      : ''
  const hasMpiType = named.has(mpiTypeVariable)
  const [name, program] = (dialect && emulations[dialect]) ?? []
  return [
    shellChoice,
    // The wrapper would restore the host's value.
    ...(hasMpiType ? [`unset ${mpiTypeVariable}`] : []),
    wrapperSetup({
      before,
      after: hasMpiType && cores === 1 ? `${after}\n${anyMpiPlugin}` : after,
    }),
    ...(name === undefined
      ? []
      : [
          `case $gn_wrapped in *' ${name} '*) ;; *)
  printf '#!%s\\n%s' "$gn_shell" ${singleQuoted(`${divided}${program}`)} >.gridnode/bin/${name} ;;
esac`,
        ]),
    'PATH=$PWD/.gridnode/bin:$PATH',
  ]
}

/** [VAR-2] MPI uses these variables to find the nodes of a Slurm host and to launch with srun. */
function slurmNodesSetup(): string {
  return `if [ -n "$gn_slurm_job" ] && [ "$gn_count" -gt 1 ]; then
  export SLURM_JOBID="$gn_slurm_job" SLURM_NNODES="$gn_count"
  export SLURM_NODELIST="$gn_names" SLURM_TASKS_PER_NODE="$gn_cores_each"
fi`
}

/** Prologs name a job's scratch directory like a variable of the scheduler, such as SLURM_TMPDIR. */
const scratchPatterns = ['*_*TMP*', '*SCRATCH*', '*JOBFS*']

/** [VAR-2] Removes the variables of the host's own scheduler. A job may have stayed for its home's scratch. */
function unsetHostVariables({ home, site }: TaskFacts, given: ReadonlySet<string>): string {
  const preserved = [...given].filter((name) => /^[A-Za-z_][A-Za-z0-9_]*$/.test(name))
  const keep = [...settings, ...preserved, ...(home === site ? scratchPatterns : [])].join('|')
  const prefixed = 'SLURM_* | SLURMD_* | SBATCH_* | PBS_* | LSB_* | SGE_*'
  return `for gn_name in $gn_exported; do
  case $gn_name in ${prefixed} | ${plainNames.replaceAll(' ', ' | ')}) ;; *) continue ;; esac
  case $gn_name in ${keep}) ;; *) unset "$gn_name" ;; esac
done`
}

/** [VAR-1] Returns the variables of the job's dialect. */
function variablesOf(facts: TaskFacts, dialect: Dialect): Assigned[] {
  switch (dialect) {
    case 'slurm':
      return slurm(facts)
    case 'pbs':
      return pbs(facts, 'pbs')
    case 'torque':
      return pbs(facts, 'torque')
    case 'lsf':
      return lsf(facts)
    case 'grid_engine':
      return gridEngine(facts)
  }
}

function slurm(facts: TaskFacts): Assigned[] {
  const { document, tasks, task, home, site, restarts } = facts
  const id = shownId(facts)
  const [chunk] = document.chunks ?? []
  const perNode = chunk?.memory_mib ?? document.memory_mib
  const array: Assigned[] =
    document.array === 0
      ? []
      : [
          ['SLURM_ARRAY_JOB_ID', id],
          ['SLURM_ARRAY_TASK_ID', String(task)],
          ...arrayVariables('slurm', tasks),
        ]
  const gpus: Assigned[] =
    document.gpus === undefined
      ? []
      : [
          ['SLURM_GPUS', String(document.gpus)],
          ['SLURM_JOB_GPUS', `"\${gn_gpus:-$(seq -s , 0 ${(chunk?.gpus ?? document.gpus) - 1})}"`],
          ['SLURM_GPUS_ON_NODE', String(chunk?.gpus ?? document.gpus)],
        ]
  // [FORWARD-2] Under its own name, it would make the host appear to run PBS.
  const pbsId = document.pbs_job_id
  // Like the user's name, these select paths at the home, so they are not those of the job account.
  const ids = document.owner_ids
  const owner: Assigned[] = ids
    ? [
        ['SLURM_JOB_UID', String(ids.uid)],
        ['SLURM_JOB_GID', String(ids.gid)],
      ]
    : []
  return [
    ...(pbsId === undefined ? [] : [['PBS_JOBID', singleQuoted(pbsId)] as const]),
    ['SLURM_JOB_ID', ownId(facts)],
    ['SLURM_JOBID', ownId(facts)],
    ['SLURM_JOB_NAME', singleQuoted(document.name)],
    ['SLURM_JOB_USER', singleQuoted(document.user)],
    ...owner,
    ['ENVIRONMENT', 'BATCH'],
    ['SLURM_CLUSTER_NAME', singleQuoted(site)],
    ['SLURM_JOB_PARTITION', singleQuoted(document.queue ?? 'gridnode')],
    ['SLURM_JOB_ACCOUNT', singleQuoted(document.project ?? '')],
    ['SLURM_SUBMIT_HOST', singleQuoted(home)],
    ['SLURM_SUBMIT_DIR', '"$PWD"'],
    ['SLURM_JOB_NODELIST', '"$gn_names"'],
    ['SLURM_NODELIST', '"$SLURM_JOB_NODELIST"'],
    ['SLURM_JOB_NUM_NODES', '$gn_count'],
    ['SLURM_NNODES', '$gn_count'],
    ['SLURM_JOB_CPUS_PER_NODE', '"$gn_cores_each"'],
    ['SLURMD_NODENAME', '$gn_here'],
    ['SLURM_CPUS_ON_NODE', String(chunk?.cores ?? document.cores)],
    ['SLURM_MEM_PER_NODE', String(perNode)],
    ['SLURM_NODEID', '0'],
    ['SLURM_PROCID', '0'],
    ['SLURM_LOCALID', '0'],
    ['SLURM_NTASKS', '1'],
    ['SLURM_NPROCS', '"$SLURM_NTASKS"'],
    ['SLURM_TASKS_PER_NODE', `"\${gn_tasks:-${tasksPerNode(document)}}"`],
    ['SLURM_TASK_PID', '$$'],
    ['SLURM_JOB_START_TIME', '$gn_started'],
    ['SLURM_JOB_END_TIME', '$((gn_started + ${GRIDNODE_WALLTIME_SECONDS:-0}))'],
    ...(restarts ? [['SLURM_RESTART_COUNT', String(restarts)] as const] : []),
    ...gpus,
    ...array,
  ]
}

function pbs(facts: TaskFacts, flavor: 'pbs' | 'torque'): Assigned[] {
  const { document, task, home } = facts
  const id = shownId(facts)
  const isArray = document.array === 1
  const [chunk] = document.chunks ?? []
  const cores = String(chunk?.cores ?? document.cores)
  const queue = singleQuoted(document.queue ?? 'gridnode')
  const server = document.pbs_server
  const whole = (number: string): string => singleQuoted(server ? `${number}.${server}` : number)
  const own: Assigned[] =
    flavor === 'torque'
      ? [
          ...(isArray ? [['PBS_ARRAYID', String(task)] as const] : []),
          ['PBS_NUM_NODES', '$gn_count'],
          ['PBS_NUM_PPN', cores],
          ['PBS_NP', '$gn_all'],
          ['PBS_VNODENUM', '0'],
          ['PBS_WALLTIME', String(document.walltime_seconds)],
        ]
      : [
          ...(isArray
            ? [
                ['PBS_ARRAY_INDEX', String(task)] as const,
                ['PBS_ARRAY_ID', whole(`${id}[]`)] as const,
                ['PBS_ARRAYID', String(task)] as const,
              ]
            : []),
          ['NCPUS', cores],
          ['OMP_NUM_THREADS', cores],
        ]
  return [
    ['PBS_JOBID', whole(isArray ? `${id}[${task}]` : id)],
    ['PBS_JOBNAME', singleQuoted(document.name)],
    ['PBS_ENVIRONMENT', 'PBS_BATCH'],
    ['PBS_QUEUE', queue],
    ['PBS_O_QUEUE', queue],
    ['PBS_O_HOST', singleQuoted(home)],
    ['PBS_O_WORKDIR', '"$PWD"'],
    ['PBS_O_LOGNAME', singleQuoted(document.user)],
    ['PBS_O_HOME', '"$HOME"'],
    ['PBS_O_PATH', '"$PATH"'],
    ['PBS_O_SHELL', '"$SHELL"'],
    ['PBS_O_LANG', '"$LANG"'],
    ['PBS_O_SYSTEM', '"$(uname -s)"'],
    ['PBS_JOBDIR', '"$PWD"'],
    ['PBS_NODEFILE', nodeFile('{ for (i = 0; i < $2; i++) print $1 }', 'nodes')],
    ['PBS_TASKNUM', '1'],
    ['PBS_NODENUM', '0'],
    ...own,
    temporary,
  ]
}

const temporary: Assigned = ['TMPDIR', '"$PWD/.gridnode/tmp"; mkdir -p "$TMPDIR"']

function lsf(facts: TaskFacts): Assigned[] {
  const { document, tasks, task, home, site } = facts
  const id = shownId(facts)
  const isArray = document.array === 1
  return [
    ['LSB_JOBID', id],
    ['LSB_BATCH_JID', singleQuoted(isArray ? `${id}[${task}]` : id)],
    ['LSB_JOBINDEX', isArray ? String(task) : '0'],
    ...(isArray ? arrayVariables('lsf', tasks) : []),
    ['LSB_JOBNAME', singleQuoted(isArray ? `${document.name}[${task}]` : document.name)],
    ['LSB_QUEUE', singleQuoted(document.queue ?? 'gridnode')],
    ['LSB_PROJECT_NAME', singleQuoted(document.project ?? 'default')],
    ['LSB_SUB_HOST', singleQuoted(home)],
    ['LSB_SUB_USER', singleQuoted(document.user)],
    ['LSB_EXEC_CLUSTER', singleQuoted(site)],
    ['LS_SUBCWD', '"$PWD"'],
    ['LS_JOBPID', '$$'],
    ['LSB_DJOB_NUMPROC', '$gn_all'],
    ['LSB_MAX_NUM_PROCESSORS', '$gn_all'],
    ['LSB_HOSTS', joined(manyNames)],
    ['LSB_MCPU_HOSTS', joined('BEGIN { ORS = "" } { print gap $1 " " $2; gap = " " }')],
    ['LSB_DJOB_HOSTFILE', nodeFile('{ for (i = 0; i < $2; i++) print $1 }', 'nodes')],
  ]
}

function gridEngine(facts: TaskFacts): Assigned[] {
  const { document, tasks, task, home, restarts } = facts
  const isArray = document.array === 1
  const ofArray = (value: number | string): string => (isArray ? String(value) : 'undefined')
  const queue = singleQuoted(document.queue ?? 'gridnode')
  const line = `{ print $1, $2, "${document.queue ?? 'gridnode'}@" $1, "UNDEFINED" }`
  return [
    ['JOB_ID', shownId(facts)],
    ['JOB_NAME', singleQuoted(document.name)],
    ['REQUEST', singleQuoted(document.name)],
    ['JOB_SCRIPT', '"$PWD/.gridnode/script"'],
    ['SGE_TASK_ID', ofArray(task)],
    ...arrayVariables('grid_engine', tasks).map(([name, value]): Assigned => [
      name,
      ofArray(value),
    ]),
    ['NSLOTS', '$gn_all'],
    ['NHOSTS', '$gn_count'],
    ['NQUEUES', '1'],
    ['QUEUE', queue],
    ['ENVIRONMENT', 'BATCH'],
    ['RESTARTED', restarts ? '1' : '0'],
    ...(document.cores > 1 ? [['PE', 'gridnode'] as const] : []),
    ['PE_HOSTFILE', nodeFile(line, 'pe')],
    ['SGE_O_WORKDIR', '"$PWD"'],
    ['SGE_CWD_PATH', '"$PWD"'],
    ['SGE_O_HOST', singleQuoted(home)],
    ['SGE_O_LOGNAME', singleQuoted(document.user)],
    ['SGE_O_HOME', '"$HOME"'],
    ['SGE_O_PATH', '"$PATH"'],
    ['SGE_O_SHELL', '"$SHELL"'],
    ['HOSTNAME', '$gn_here'],
    temporary,
    ['TMP', '"$TMPDIR"'],
  ]
}

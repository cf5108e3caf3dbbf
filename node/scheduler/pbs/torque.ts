// Implements the Torque dialect: one qsub per tranche, one `qstat -x -t` for all tasks, and qdel,
// qhold, qrls, qsig, qrerun and pbsnodes. Based on the Torque 6 source code. The parts shared with
// OpenPBS are in driver.ts. Finished jobs remain in qstat for keep_completed; after that the
// records of the job scripts are used.

import { dirname, join } from 'node:path'
import { mebibyte } from '../../../protocol/base/units.ts'
import { selectorValues } from '../../../protocol/rules/jobs/platform/node-selectors.ts'
import { withAccount } from '../batch/charge-account.ts'
import type { JobRequest, JobScript, SchedulerDialect, Target } from '../batch/dialect.ts'
import type { BatchDriver } from '../batch/driver.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { jobNameOf } from '../batch/job-script.ts'
import { defaultQueue, queueOf } from '../batch/limits.ts'
import { routedDriver } from '../batch/routed-dialect.ts'
import { requireSuccess, unreadable } from '../batch/shell.ts'
import { chunksOf, type Chunk } from '../driver.ts'
import {
  beginArguments,
  controlCommands,
  promotion,
  idOf,
  ownerArguments,
  pbsAbilities,
  pbsCapacity,
  pbsCommon,
  type PbsConfig,
} from './driver.ts'
import { pbsQueues } from './output.ts'
import { torqueNodes, torqueQueues, torqueRows } from './torque-output.ts'

export function torqueDriver(config: PbsConfig): BatchDriver {
  return routedDriver(config, { queue: config.queue, queues: 'single' }, (queue, route) =>
    torqueDialect({
      ...config,
      ...(queue !== undefined && { queue }),
      extraArguments: [
        ...(config.extraArguments ?? []),
        ...(route?.qos === undefined ? [] : ['-l', `qos=${route.qos}`]),
        ...(route?.arguments ?? []),
      ],
    }),
  )
}

/** PBSE_UNKJOBID (15001), truncated to an 8-bit exit code. */
const unknownJobCode = 15_001 & 255

/**
 * Runs the job script in the background of its shell and waits for it. A Torque job is a login
 * shell that reads `SCRIPT ARGUMENTS`. If qdel's SIGTERM terminated that shell, Torque would kill
 * the script before it has stopped its task and written the end record. The shell therefore waits,
 * and then exits with that signal, by which Torque recognizes a cancelled job.
 */
const waitingShell =
  '& trap told=1 TERM; wait $!; code=$?; ' +
  'while kill -0 $!; do wait $!; done 2>/dev/null; ' +
  '[ -z "$told" ] || { trap - TERM; kill $$; }; exit $code'

export function torqueDialect(config: PbsConfig): SchedulerDialect {
  const { find: _byName, ...common } = pbsCommon(config)
  // The server instantiates only 300 pending subjobs of an array, and another whenever a subjob
  // starts. The others appear in no output, and qdel and qhold skip them. The driver therefore
  // requests all subjobs up front if the server allows it, as of the last `capacity` call.
  let instantiatesAll = false
  return {
    ...common,
    // Torque also selects completed jobs unless the states are given.
    accountJobs: {
      ...common.accountJobs!,
      list: (user) => ['qselect', '-u', user, '-s', 'EHQRTW'],
    },
    kind: 'torque',
    title: 'Torque',
    // Licenses are managed by the external scheduler, and each scheduler has its own request
    // syntax.
    abilities: { ...pbsAbilities(config), chunks: true, licences: false },
    script: {
      identity: ['position=${PBS_ARRAYID:-0}', 'job=${PBS_JOBID%%[!0-9]*}'],
      signals: 'looked',
      reaches: 'all',
      limitsSession: true,
    },
    // The job's own output is written to the directory of this file, so the directory must exist.
    scriptFile: true,
    submit: (submission, script) => ({
      argv: [
        'qsub',
        ...(instantiatesAll && submission.tasks.length > 1
          ? ['-i', `${submission.tasks.length}`]
          : []),
        ...submitArguments(submission, script, config),
      ],
      input: script.text,
    }),
    // Querying by ID would take one server request per job. -u excludes the jobs of other users,
    // which could exceed the output limit. It accepts a single name and requires -f.
    query: ({ users }) => ({
      argv: ['qstat', '-f', '-x', '-t', ...(users.length === 1 ? ['-u', users[0]!] : [])],
    }),
    readRows(result) {
      const text = requireSuccess('qstat', result)
      const rows = torqueRows(text)
      if (!rows) throw unreadable('qstat', text)
      return rows
    },
    cancel: (target) => [{ argv: ['qdel', ...operands(target)] }],
    promote: (target, localArgv) => promotion(operands(target), localArgv),
    control: (action, target) =>
      controlCommands(action, { held: operands(target), running: subjobs(target) }),
    // For an unknown job, qhold and qrls print nothing and only set the exit code.
    readControlled: (action, result) =>
      result.code === unknownJobCode && result.stderr.trim() === ''
        ? undefined
        : common.readControlled(action, result),
    async capacity(shell, signal) {
      const text = await shell.output(['pbsnodes', '-x'], signal)
      const nodes = torqueNodes(text)
      if (!nodes) throw unreadable('pbsnodes', text)
      const queues = torqueQueues(await shell.output(['qstat', '-Q', '-f'], signal))
      const server = await shell.output(['qstat', '-B', '-f'], signal)
      instantiatesAll = supportsIdleLimit(server)
      const byDefault = /^ {4}default_queue = (\S+)$/m.exec(server)?.[1]
      const queue = config.queue ?? defaultQueue(byDefault, config.extraArguments)
      return pbsCapacity(nodes, pbsQueues(queues), queue)
    },
  }
}

/**
 * Returns whether the server accepts `qsub -i`, which was added in 6.1. A server with its own
 * idle_slot_limit rejects higher values.
 */
export function supportsIdleLimit(server: string): boolean {
  const version = /^ {4}pbs_version = (\S+)$/m.exec(server)?.[1]
  if (version === undefined || /^ {4}idle_slot_limit = /m.test(server)) return false
  return !/^([0-5]|6\.0)\./.test(version)
}

export function submitArguments(
  submission: JobRequest,
  script: JobScript,
  config: PbsConfig,
): string[] {
  const { tag, tasks, resources } = submission
  const queue = queueOf(submission, config.queue)
  const chunks = chunksOf(resources)
  const bytes = chunks.reduce(
    (sum, { nodes, memoryBytesPerNode }) => sum + nodes * memoryBytesPerNode,
    0,
  )
  return [
    '-N',
    jobNameOf(tag),
    '-S',
    '/bin/sh',
    '-F',
    waitingShell,
    '-j',
    'oe',
    '-o',
    outputPath(tasks.length, script),
    '-m',
    'n',
    // Jobs inherit the environment of this command, which contains only the inherited variables.
    '-V',
    ...ownerArguments(submission),
    // An automatic rerun would execute a task twice, but an operator's qrerun requires `-r y`.
    '-r',
    config.operator ? 'y' : 'n',
    '-l',
    `nodes=${chunks.map((chunk) => nodesOf(chunk, submission)).join('+')}`,
    ...selectorValues(resources.nodeSelectors, 'resource').flatMap((one) => ['-l', one]),
    ...(bytes > 0 ? ['-l', `mem=${Math.ceil(bytes / mebibyte)}mb`] : []),
    '-l',
    `walltime=${resources.walltimeSeconds}`,
    ...(queue === undefined ? [] : ['-q', queue]),
    ...beginArguments(submission),
    ...(submission.guest ? ['-p', '-100'] : []),
    ...(tasks.length > 1 ? ['-t', `0-${tasks.length - 1}`] : []),
    ...withAccount(config.extraArguments, '-A', submission),
  ]
}

function nodesOf(
  { nodes, coresPerNode, gpusPerNode }: Chunk,
  { resources: { nodeSelectors }, route }: JobRequest,
): string {
  const [named] = nodes === 1 ? selectorValues(nodeSelectors, 'node') : []
  return [
    named ?? nodes,
    `ppn=${coresPerNode}`,
    ...(gpusPerNode > 0 ? [`gpus=${gpusPerNode}`] : []),
    ...selectorValues(nodeSelectors, 'property'),
    ...(route?.constraint === undefined ? [] : [route.constraint]),
  ].join(':')
}

/**
 * Returns the path for the script's own output, which is empty. Torque appends a subjob's index to
 * the file name, even to /dev/null, and would then fail to create the file.
 */
function outputPath(tasks: number, { path }: JobScript): string {
  if (tasks === 1 || !/^[\w./+-]+$/.test(path)) return '/dev/null'
  return join(dirname(path), 'torque')
}

/** Returns the operands for the entire job or, with -t, for some of its subjobs. */
function operands(target: Target): string[] {
  const { positions, tasks } = target
  const part = positions === 'all' || tasks === 1 ? [] : ['-t', formatIndexes(positions)]
  return [...part, idOf(target)]
}

/** Lists subjobs individually, as qsig and qrerun require. */
function subjobs(target: Target): string[] {
  const { jobId, tasks, positions } = target
  if (tasks === 1) return [jobId]
  const all = Array.from({ length: tasks }, (_, position) => position)
  return (positions === 'all' ? all : positions).map((position) => `${jobId}[${position}]`)
}

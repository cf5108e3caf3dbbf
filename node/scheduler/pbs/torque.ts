// Runs tasks on Torque by its commands: one qsub for a tranche, one `qstat -x -t` for all tasks,
// qdel, qhold, qrls, qsig, qrerun, pbsnodes. Written against the sources of Torque 6. What it
// shares with OpenPBS is in driver.ts. Ended jobs stay in qstat for keep_completed; after that the
// records of the job scripts are used.

import { dirname, join } from 'node:path'
import { withAccount } from '../batch/charge-account.ts'
import type { BatchCommand, JobScript, SchedulerDialect, Target } from '../batch/dialect.ts'
import { BatchDriver } from '../batch/driver.ts'
import { formatIndexes } from '../batch/indexes.ts'
import { jobNameOf } from '../batch/job-script.ts'
import { defaultQueue } from '../batch/limits.ts'
import { requireSuccess, unreadable } from '../batch/shell.ts'
import type { Chunk, ControlVerb, Submission } from '../driver.ts'
import {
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
  const forQueue = (queue: string): SchedulerDialect => torqueDialect({ ...config, queue })
  return new BatchDriver(torqueDialect(config), config, forQueue)
}

const mebibyte = 1024 * 1024

/** PBSE_UNKJOBID, 15001, as far as an exit code holds it. */
const unknownJobCode = 15_001 & 255

/**
 * Runs the job script in the background of its shell, and waits. A Torque job is a login shell that
 * reads `SCRIPT ARGUMENTS`. If the SIGTERM of qdel ended that shell, Torque would kill the script
 * at once, before it has ended its task and written the record. So the shell waits first, and then
 * ends by that signal, by which Torque knows a cancelled job.
 */
const patientShell =
  '& trap told=1 TERM; wait $!; code=$?; ' +
  'while kill -0 $!; do wait $!; done 2>/dev/null; ' +
  '[ -z "$told" ] || { trap - TERM; kill $$; }; exit $code'

export function torqueDialect(config: PbsConfig): SchedulerDialect {
  const { find: _byName, ...common } = pbsCommon(config)
  // Of an array the server makes only 300 waiting subjobs, and the next one when one of them
  // starts. The others are in no answer, and qdel and qhold pass them over. So we ask for all at
  // once, if the server allows it, as `capacity` saw it last.
  let asksForAll = false
  return {
    ...common,
    kind: 'torque',
    title: 'Torque',
    // Licences belong to the external scheduler, and each of those asks for them in its own way.
    abilities: { ...pbsAbilities(config), chunks: true, licences: false, reservations: false },
    script: {
      identity: ['position=${PBS_ARRAYID:-0}', 'job=${PBS_JOBID%%[!0-9]*}'],
      signals: 'looked',
      reaches: 'all',
    },
    // The job's own output goes to the directory of this file, so it must exist.
    scriptFile: true,
    submit: (submission, script) => ({
      argv: [
        'qsub',
        ...(asksForAll && submission.tasks.length > 1 ? ['-i', `${submission.tasks.length}`] : []),
        ...submitArguments(submission, script, config),
      ],
      input: script.text,
    }),
    // Asking by ids would be one request to the server for each. -u leaves out the jobs of others,
    // which may be more than can be read. It takes one name, and works only with -f.
    query: ({ users }) => ({
      argv: ['qstat', '-f', '-x', '-t', ...(users.length === 1 ? ['-u', users[0]!] : [])],
    }),
    readRows(result) {
      const text = requireSuccess('qstat', result)
      const rows = torqueRows(text)
      if (!rows) throw unreadable('qstat', text)
      return rows
    },
    cancel: (target) => [{ argv: ['qdel', ...chosen(target)] }],
    control: controlCommands,
    // For a job that the server no longer knows, qhold and qrls print nothing and set only their
    // exit code.
    readControlled: (verb, result) =>
      result.code === unknownJobCode && result.stderr.trim() === ''
        ? undefined
        : common.readControlled(verb, result),
    async capacity(shell, signal) {
      const text = await shell.ask(['pbsnodes', '-x'], signal)
      const nodes = torqueNodes(text)
      if (!nodes) throw unreadable('pbsnodes', text)
      const queues = torqueQueues(await shell.ask(['qstat', '-Q', '-f'], signal))
      const server = await shell.ask(['qstat', '-B', '-f'], signal)
      asksForAll = takesIdleLimit(server)
      const byDefault = /^ {4}default_queue = (\S+)$/m.exec(server)?.[1]
      const queue = config.queue ?? defaultQueue(byDefault, config.extraArguments)
      return pbsCapacity(nodes, pbsQueues(queues), queue)
    },
  }
}

/** `qsub -i` came with 6.1. Beyond a limit of the server itself it is refused. */
export function takesIdleLimit(server: string): boolean {
  const version = /^ {4}pbs_version = (\S+)$/m.exec(server)?.[1]
  if (version === undefined || /^ {4}idle_slot_limit = /m.test(server)) return false
  return !/^([0-5]|6\.0)\./.test(version)
}

export function submitArguments(
  submission: Submission,
  script: JobScript,
  config: PbsConfig,
): string[] {
  const { tag, tasks, resources } = submission
  const queue = submission.queue ?? config.queue
  const chunks: readonly Chunk[] = resources.chunks ?? [
    {
      nodes: 1,
      coresPerNode: resources.coresPerTask,
      memoryBytesPerNode: resources.memoryBytesPerTask,
      gpusPerNode: resources.gpusPerTask ?? 0,
    },
  ]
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
    patientShell,
    '-j',
    'oe',
    '-o',
    outputPath(tasks.length, script),
    '-m',
    'n',
    // Jobs get the environment of this command. The engine gives it only the inherited variables.
    '-V',
    ...ownerArguments(submission),
    // If Torque started a task again by itself, it would run twice. An operator's qrerun needs `-r
    // y`.
    '-r',
    config.operator ? 'y' : 'n',
    '-l',
    `nodes=${chunks.map(nodesOf).join('+')}`,
    ...(bytes > 0 ? ['-l', `mem=${Math.ceil(bytes / mebibyte)}mb`] : []),
    '-l',
    `walltime=${resources.walltimeSeconds}`,
    ...(queue === undefined ? [] : ['-q', queue]),
    ...(submission.guest ? ['-p', '-100'] : []),
    ...(tasks.length > 1 ? ['-t', `0-${tasks.length - 1}`] : []),
    ...withAccount(config.extraArguments, '-A', submission),
  ]
}

function nodesOf({ nodes, coresPerNode, gpusPerNode }: Chunk): string {
  return `${nodes}:ppn=${coresPerNode}${gpusPerNode > 0 ? `:gpus=${gpusPerNode}` : ''}`
}

/**
 * The file for the output of the script itself, which is empty. Torque appends a subjob's index to
 * its name. It would do so to /dev/null, and could not make that file.
 */
function outputPath(tasks: number, { path }: JobScript): string {
  if (tasks === 1 || !/^[\w./+-]+$/.test(path)) return '/dev/null'
  return join(dirname(path), 'torque')
}

/** The job, or with -t some of its subjobs. */
function chosen(target: Target): string[] {
  const { positions, tasks } = target
  const part = positions === 'all' || tasks === 1 ? [] : ['-t', formatIndexes(positions)]
  return [...part, idOf(target)]
}

function controlCommands(verb: ControlVerb, target: Target): BatchCommand[] {
  switch (verb.kind) {
    case 'hold':
      return [{ argv: ['qhold', '-h', 'u', ...chosen(target)] }]
    case 'release':
      return [{ argv: ['qrls', '-h', 'u', ...chosen(target)] }]
    case 'suspend':
      return [{ argv: ['qsig', '-s', 'suspend', ...subjobs(target)] }]
    case 'resume':
      return [{ argv: ['qsig', '-s', 'resume', ...subjobs(target)] }]
    case 'requeue':
      return [{ argv: ['qrerun', ...subjobs(target)] }]
    case 'signal':
      return []
  }
}

/** These two commands take jobs one by one. */
function subjobs(target: Target): string[] {
  const { jobId, tasks, positions } = target
  if (tasks === 1) return [jobId]
  const all = Array.from({ length: tasks }, (_, position) => position)
  return (positions === 'all' ? all : positions).map((position) => `${jobId}[${position}]`)
}

// Detects a task whose command never started, because its node lacks something or cannot create its
// view or image [FAIL-10], and names the node of each task.
//
// The job script writes `<tag>.setup` before these steps, and the last program before the command
// empties it. A command that deletes its records therefore counts as started.

import { dirname } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { nodePattern } from '../../../protocol/rules/jobs/failures.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { EndedTask, Submission, TaskStatus } from '../driver.ts'
import { readNodeName } from '../processes/node-name.ts'
import {
  failedQuickly,
  setupFailure,
  wasUntraceable,
  whyNotStarted,
} from '../processes/setup-failure.ts'
import { readRecord } from '../processes/task-records.ts'
import { systemLayerIn } from '../system-entry.ts'

/** Nodes with AMD devices may have NVIDIA's tools too. */
const gpuCheck = `[ -e /dev/kfd ] || ! command -v nvidia-smi >/dev/null ||
    gn_gpus=$(\${limit:+timeout 30} nvidia-smi -L 2>&1) ||
    { echo "the GPUs are unusable:" $gn_gpus >&2; exit 125; }`

function moduleCheck(home: string): string {
  const message = quotedWord(`the module system is missing: ${home}`)
  return `[ -d ${quotedWord(home)} ] || { echo ${message} >&2; exit 125; }`
}

function mpiCheck(plugin: string, hostPath = '/usr/bin'): string {
  const message = quotedWord(`srun lacks the MPI plugin ${plugin}`)
  return `[ -z "$SLURM_JOB_ID" ] || PATH=${quotedWord(hostPath)}:$PATH srun --mpi=list 2>&1 |
    grep -qwF -- ${quotedWord(plugin)} || { echo ${message} >&2; exit 125; }`
}

/**
 * Returns the shell lines that precede a task, and the arguments that run its command after
 * `prefix`.
 */
export function checkedStart(
  { tag, command, resources, environment, loadsModules, mpiPlugin, roots }: Submission,
  prefix: readonly string[],
): { readonly lines: string; readonly argv: readonly string[] } {
  const moduleHome = loadsModules && environment['MODULESHOME']
  // A module system that the job brings exists only in its view.
  const isBrought = (home: string) =>
    systemLayerIn(roots) ?? roots?.find(({ path }) => isInside(home, path))
  const checks = [
    ...(resources.gpusPerTask ? [gpuCheck] : []),
    ...(moduleHome && !isBrought(moduleHome) ? [moduleCheck(moduleHome)] : []),
    ...(mpiPlugin === undefined ? [] : [mpiCheck(mpiPlugin, environment['GRIDNODE_HOST_PATH'])]),
  ]
  const lines = [readNodeName('gn_node'), 'echo "$gn_node" >"$base.setup"', ...checks]
  if (prefix.length === 0) {
    const all = checks.length === 0 ? [] : [...lines, 'true >"$base.setup" || exit 125']
    return { lines: all.join('\n  '), argv: command }
  }
  const begin = ['/bin/sh', '-c', `true >.gridnode/${tag}.setup && exec "$@"`, 'gridnode']
  return { lines: lines.join('\n  '), argv: [...prefix, ...begin, ...command] }
}

interface CheckedTask {
  readonly base: string
  readonly isMultiNode?: boolean
  readonly status: TaskStatus
  /** From the scheduler's row. */
  readonly node?: string | undefined
  /** The result for `status`, which is replaced whenever it changes. */
  checked?: { readonly of: TaskStatus; readonly status: TaskStatus }
}

/**
 * Returns the status to report.
 *
 * @param recordsNode whether the job script writes `<tag>.node`
 */
export function reportedStatus(task: CheckedTask, recordsNode: boolean): TaskStatus {
  const { status, base, checked } = task
  if (status.kind === 'queued') return status
  if (checked?.of === status) return checked.status
  const known = checked?.status.kind === 'running' ? checked.status.node : undefined
  const name = task.node ?? known ?? (recordsNode ? firstLine(`${base}.node`) : undefined)
  const node = !task.isMultiNode && nodePattern.test(name ?? '') ? name : undefined
  const found = status.kind === 'ended' ? withSetupFailure(base, status, node) : status
  task.checked = { of: status, status: node === undefined ? found : { ...found, node } }
  return task.checked.status
}

function withSetupFailure(base: string, ended: EndedTask, node: string | undefined): EndedTask {
  const { isSetupFailure, words = '' } = ended
  const textFor = (name: string | undefined, why: string): string =>
    `cannot start on ${name === undefined ? 'the compute node' : `node ${name}`}: ${why}`
  if (isSetupFailure) return { ...ended, words: textFor(node, words) }
  const directory = dirname(dirname(base))
  const machine = failedQuickly(ended) ? firstLine(`${base}.setup`) : undefined
  if (machine === undefined && !wasUntraceable(directory, ended)) return ended
  return setupFailure(ended, textFor(node ?? machine, whyNotStarted(directory, ended)))
}

function firstLine(path: string): string | undefined {
  return readRecord(path, 256)?.text.split('\n', 1)[0] || undefined
}

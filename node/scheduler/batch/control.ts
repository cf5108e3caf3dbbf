// Validates control actions on the tasks of a batch scheduler, and writes the control files that
// the job script (job-script.ts) reads: signals to forward and requeue requests.

import {
  closeSync,
  constants,
  fstatSync,
  ftruncateSync,
  lstatSync,
  mkdirSync,
  openSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname } from 'node:path'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { codeOf } from '../../system/failure.ts'
import type { ControlAction, ControlRefusal, LocalAccount } from '../driver.ts'
import type { BatchPhase, BatchRow, BatchShell, SchedulerDialect } from './dialect.ts'
import { requireSuccess } from './shell.ts'

export interface ControlFile {
  /** File name extension, appended to the base path of the task's records. */
  readonly ending: 'signal' | 'again' | 'sh' | 'stop' | 'paused' | 'start'
  readonly text: string
}

/** Returns the reason why the scheduler cannot perform the action, or undefined if it can. */
export function checkControl(
  { abilities, title }: SchedulerDialect,
  action: ControlAction,
): ControlRefusal | undefined {
  if (action.kind === 'signal' && !/^[A-Z][A-Z0-9+-]{1,15}$/.test(action.name)) {
    const words = `invalid signal ${JSON.stringify(action.name)}: expected a name such as USR1`
    return { reason: 'refused', words }
  }
  const ability = (
    {
      hold: 'hold',
      release: 'hold',
      suspend: 'suspend',
      resume: 'suspend',
      requeue: 'requeue',
      signal: 'signal',
    } as const
  )[action.kind]
  if (abilities[ability]) return undefined
  return { reason: 'unable', words: `${title} cannot ${action.kind} gridnode jobs` }
}

const applicablePhases: Readonly<Record<ControlAction['kind'], readonly BatchPhase[]>> = {
  hold: ['queued'],
  release: ['held'],
  suspend: ['running'],
  resume: ['suspended'],
  signal: ['running', 'suspended'],
  requeue: ['running', 'suspended'],
}

const satisfiedPhases: Readonly<Record<ControlAction['kind'], readonly BatchPhase[]>> = {
  hold: ['held'],
  release: ['queued', 'running', 'suspended'],
  suspend: ['suspended'],
  resume: ['running'],
  signal: [],
  requeue: ['queued', 'held'],
}

export function appliesToPhase(action: ControlAction, phase: BatchPhase): boolean {
  return applicablePhases[action.kind].includes(phase)
}

/**
 * Returns the positions of the tasks that the action applies to. Skips tasks that are already in
 * the requested state or no longer exist, so the result may be empty.
 */
export function applicablePositions(
  action: ControlAction,
  tasks: readonly { readonly position: number }[],
  rowsByPosition: ReadonlyMap<number, BatchRow>,
): Outcome<readonly number[], ControlRefusal> {
  const applicable: number[] = []
  let invalidPhase: BatchPhase | undefined
  let skipped = 0
  for (const { position } of tasks) {
    const phase = rowsByPosition.get(position)?.phase
    if (phase !== undefined && applicablePhases[action.kind].includes(phase))
      applicable.push(position)
    else if (
      phase === 'queued' ||
      phase === 'running' ||
      phase === 'held' ||
      phase === 'suspended' ||
      phase === 'stuck'
    ) {
      if (satisfiedPhases[action.kind].includes(phase)) skipped++
      else invalidPhase ??= phase
    } else skipped++
  }
  if (applicable.length > 0 || skipped > 0 || invalidPhase === undefined) return ok(applicable)
  const words = `the task must be ${applicablePhases[action.kind].join(' or ')}, but it is ${invalidPhase}`
  return refuse({ reason: 'state', words })
}

/** Returns the control file that must exist before the scheduler performs the action. */
export function controlFileFor(action: ControlAction): ControlFile | undefined {
  if (action.kind === 'signal') return { ending: 'signal', text: `${action.name}\n` }
  if (action.kind === 'requeue') return { ending: 'again', text: '' }
  return undefined
}

/**
 * Writes a control file next to each task's records. In a directory of another account, the file is
 * written as that account, because a symbolic link there could point anywhere.
 */
export async function writeControlFiles(
  shell: BatchShell,
  bases: readonly string[],
  { ending, text }: ControlFile,
  account: LocalAccount | undefined,
  signal: AbortSignal,
): Promise<void> {
  for (const base of bases) {
    const path = `${base}.${ending}`
    if (account) {
      // A redirection would wait for a reader if the job has put a FIFO there.
      const dd = 'dd of="$1" bs=64k status=none oflag=nofollow,nonblock'
      const write = ending === 'signal' ? `${dd},append conv=notrunc` : `${dd} && chmod 755 "$1"`
      const argv = ['/bin/sh', '-c', `mkdir -p "\${1%/*}" && ${write}`, 'sh', path]
      requireSuccess('sh', await shell.run({ argv, input: text, account }, signal))
      continue
    }
    writeRecord(path, (at) => writeControlFile(at, text, ending === 'signal'))
  }
}

/**
 * Calls `write` with a path for a file next to a task's records. Does nothing if the job has revoked
 * the daemon's access to that directory, or has replaced it, for example by a link to one that the
 * job itself cannot reach. The job can then be terminated only by the scheduler.
 */
export function writeRecord(path: string, write: (path: string) => void): void {
  const { O_DIRECTORY, O_NOFOLLOW, O_RDONLY } = constants
  const directory = dirname(path)
  try {
    if (!lstatSync(directory, { throwIfNoEntry: false })) mkdirSync(directory, { recursive: true })
    const handle = openSync(directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
    try {
      write(`/proc/self/fd/${handle}/${basename(path)}`)
    } finally {
      closeSync(handle)
    }
  } catch (cause) {
    if (!['EACCES', 'EPERM', 'ENOTDIR'].includes(codeOf(cause))) throw cause
  }
}

/**
 * Rejects a FIFO or a link to one of the daemon's files, which the job may have put at the path.
 */
function writeControlFile(path: string, text: string, appends: boolean): void {
  const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_WRONLY } = constants
  const flags = O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | (appends ? O_APPEND : 0)
  const handle = openSync(path, flags, 0o755)
  try {
    const stats = fstatSync(handle)
    if (!stats.isFile() || stats.nlink !== 1) throw new Error(`${path} was replaced by the job`)
    if (!appends) ftruncateSync(handle, 0)
    writeFileSync(handle, text)
  } finally {
    closeSync(handle)
  }
}

export async function removeControlFiles(
  shell: BatchShell,
  bases: readonly string[],
  { ending }: ControlFile,
  account: LocalAccount | undefined,
  signal: AbortSignal,
): Promise<void> {
  const paths = bases.map((base) => `${base}.${ending}`)
  if (account) await shell.run({ argv: ['/bin/rm', '-f', ...paths], account }, signal)
  else for (const path of paths) rmSync(path, { force: true })
}

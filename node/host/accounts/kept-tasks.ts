// Keeps the directory of a task whose results exceed a limit, so that its owner can download the
// files for some days [RUN-18]. Each has a record in `kept/` of the job directory.
//
// Invariants: a directory is not deleted before the time that its owner was given; without capacity,
// a new one is refused. Once its tranche is removed, only the daemon can reach it, because its job
// account may pass to another user.

import { chmod, mkdir, readdir, readFile, rm, statfs, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { decode, encode } from '../../../protocol/base/encoding.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import {
  integer,
  openRecord,
  shaped,
  text,
  trancheId,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { openDirectories, openDirectory, openRoot } from '../../staging/confined.ts'
import { inspectPath, type InspectedPath } from '../../staging/inspect.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { ignoreAbsent, messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { allowRemoval } from './sudo-workspace.ts'

interface KeptParts {
  readonly jobsDirectory: string
  readonly workspace: Pick<Workspace, 'directory' | 'remove'>
  readonly logger: Pick<Logger, 'info' | 'warn'>
  readonly resultBytesMax: number
  keepResultsSeconds(): number
  /** Returns whether the tranche has not been removed yet. */
  isOpen(tranche: TrancheId): boolean
}

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const recordShape = openRecord({
  tranche: trancheId(),
  task: count,
  home: text({ bytesMax: 1_024 }),
  user: text({ bytesMax: 1_024 }),
  bytes: count,
  inodes: count,
  until_ms: count,
})
type Kept = Shaped<typeof recordShape>
type TaskName = Pick<Kept, 'tranche' | 'task'>

export const keptDirectoryName = 'kept'
export const keptRecordName = /^[0-9a-f]{16}\.\d+$/
const keptMsMax = 7 * dayMs
const tasksMax = 1_000
const inodesMax = 2_000_000
/** The space for all directories, as a multiple of the limit for one task's results. */
const resultLimitsMax = 100
const [homeShare, userShare] = [3 / 4, 1 / 2]
const expireEveryMs = 60_000
const measureTimeoutMs = 600_000

export class KeptTasks {
  readonly #parts: KeptParts
  readonly #records: string
  readonly #kept = new Map<string, Kept>()
  #timer: Timer | undefined
  #expiry: Promise<void> | undefined

  constructor(parts: KeptParts) {
    this.#parts = parts
    this.#records = join(parts.jobsDirectory, keptDirectoryName)
  }

  async start(): Promise<void> {
    for (const name of await keptRecords(this.#parts.jobsDirectory)) {
      const value = decode(await readFile(join(this.#records, name), 'utf8'), { bytesMax: 8_192 })
      const read = value.ok ? shaped(recordShape, value.value) : value
      // A record that a crash has torn was never reported.
      if (read.ok) this.#kept.set(name, read.value)
      else await rm(join(this.#records, name))
    }
    this.#timer = clock.every(expireEveryMs, () => void this.expire(clock.provenNow()))
  }

  async stop(): Promise<void> {
    this.#timer?.stop()
    await this.#expiry
  }

  /** Returns until when the directory is kept, or undefined if it is not. Can be repeated. */
  async keep(
    task: TaskName & Pick<Kept, 'home' | 'user'>,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    const { jobsDirectory, workspace, logger } = this.#parts
    const name = nameOf(task)
    const known = this.#kept.get(name)
    if (known) return known.until_ms
    try {
      const directory = workspace.directory(task.tranche, task.task)
      const record = {
        ...task,
        bytes: await diskUsage(directory, '--block-size=1', signal),
        inodes: await diskUsage(directory, '--inodes', signal),
        until_ms: clock.now() + Math.min(keptMsMax, this.#parts.keepResultsSeconds() * 1_000),
      }
      const { bavail, bsize } = await statfs(jobsDirectory)
      if (!this.#fits(record, bavail * bsize)) throw new Error('the space for such results is full')
      this.#kept.set(name, record)
      await mkdir(this.#records, { recursive: true, mode: 0o700 })
      await writeFile(join(this.#records, name), encode(record), { flush: true })
      logger.info('keeping results that exceed the limit', record)
      return record.until_ms
    } catch (error) {
      this.#kept.delete(name)
      signal.throwIfAborted()
      logger.warn('cannot keep results that exceed the limit', { ...task, error: messageOf(error) })
      return undefined
    }
  }

  /** Returns undefined if the task's directory is not kept. */
  homeOf(task: TaskName): string | undefined {
    return this.#kept.get(nameOf(task))?.home
  }

  /** Locks the job account out of a tranche's kept directories, after the others were removed. */
  async seal(tranche: TrancheId): Promise<void> {
    const directories = [...this.#kept.values()]
      .filter((one) => one.tranche === tranche)
      .map(({ task }) => this.#parts.workspace.directory(tranche, task))
    for (const directory of directories) await allowRemoval(directory)
    if (directories[0]) await chmod(dirname(directories[0]), 0o700).catch(ignoreAbsent)
  }

  /** @throws PATH_REFUSED */
  async inspect(
    { tranche, task }: TaskName,
    path: string,
    range: { readonly offset: number; readonly bytesMax: number },
  ): Promise<InspectedPath> {
    await using root = await openRoot(this.#parts.jobsDirectory)
    await using directory = await openDirectories(root, [tranche, String(task)], openDirectory)
    return await inspectPath(directory, path, { ...range, isPaged: true })
  }

  /** Deletes the directories whose time has passed. Never rejects. */
  expire(nowEpochMs: number): Promise<void> {
    return (this.#expiry ??= this.#removeDue(nowEpochMs).finally(() => (this.#expiry = undefined)))
  }

  async #removeDue(nowEpochMs: number): Promise<void> {
    const { workspace, logger } = this.#parts
    for (const [name, { tranche, task, until_ms: untilEpochMs }] of this.#kept) {
      if (untilEpochMs > nowEpochMs || this.#parts.isOpen(tranche)) continue
      try {
        await workspace.remove(workspace.directory(tranche, task))
        await rm(join(this.#records, name), { force: true })
        this.#kept.delete(name)
      } catch (error) {
        logger.warn('cannot delete kept results', { tranche, task, error: messageOf(error) })
      }
    }
  }

  /** The directories take at most half of the space that would be free without them. */
  #fits(added: Kept, freeBytes: number): boolean {
    const all = [...this.#kept.values(), added]
    const sum = (some: readonly Kept[], key: 'bytes' | 'inodes'): number =>
      some.reduce((total, one) => total + one[key], 0)
    const bytesMax = Math.min(
      resultLimitsMax * this.#parts.resultBytesMax,
      (freeBytes + sum(all, 'bytes')) / 2,
    )
    const isWithin = (some: readonly Kept[], share: number): boolean =>
      some.length <= share * tasksMax &&
      sum(some, 'bytes') <= share * bytesMax &&
      sum(some, 'inodes') <= share * inodesMax
    const ofHome = all.filter(({ home }) => home === added.home)
    const ofUser = ofHome.filter(({ user }) => user === added.user)
    return isWithin(all, 1) && isWithin(ofHome, homeShare) && isWithin(ofUser, userShare)
  }
}

/** Omits other files, because the directory may have existed before the site. */
export async function keptRecords(jobsDirectory: string): Promise<string[]> {
  const names = await readdir(join(jobsDirectory, keptDirectoryName)).catch(ignoreAbsent)
  return (names ?? []).filter((name) => keptRecordName.test(name))
}

function nameOf({ tranche, task }: TaskName): string {
  return `${tranche}.${task}`
}

async function diskUsage(directory: string, unit: string, signal: AbortSignal): Promise<number> {
  const { code, stdout, stderr } = await run(['du', '-sx', unit, '--', directory], {
    timeoutMs: measureTimeoutMs,
    signal,
  })
  const amount = Number.parseInt(stdout, 10)
  if (code !== 0 || !Number.isSafeInteger(amount)) throw new Error(stderr.trim().slice(0, 200))
  return amount
}

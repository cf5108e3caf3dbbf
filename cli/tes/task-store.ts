// Stores the tasks of `gridnode tes`, so that they survive a restart. Each task has a directory with
// its request, its log and its status. Only the statuses are kept in memory.
//
// Invariants: files are replaced atomically. The status is written last, so a task that has one is
// complete on disk, and the log of a finished task is final.

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { Arguments } from '../base/arguments.ts'
import { failure, messageOf } from '../base/failure.ts'
import type { Terminal } from '../base/terminal.ts'
import { freshNonce } from '../base/user-key.ts'
import type { TaskLog, TesState, TesTask } from './task-document.ts'

/** The arguments of `gridnode tes`. A task keeps those under which it was created. */
export interface Settings {
  readonly directories: readonly string[]
  readonly defaults: Arguments['given']
}

export interface TaskRequest extends Settings {
  readonly task: TesTask
}

export interface TaskStatus {
  /** Ids sort in the order of creation. */
  readonly id: string
  readonly name: string
  readonly tags: Readonly<Record<string, string>>
  readonly state: TesState
  readonly createdEpochMs: number
  readonly endedEpochMs?: number
  /** Stored before the job is submitted, so that a crash cannot make the task run twice. */
  readonly job?: { readonly id: string; readonly isAccepted: boolean }
  readonly isCancelRequested?: true
}

export interface TaskStore {
  readonly all: ReadonlyMap<string, TaskStatus>
  readonly unfinished: ReadonlySet<string>
  directoryOf(id: string): string
  /** Returns the id. @throws CommandFailure `busy` */
  create(request: TaskRequest): string
  request(id: string): TaskRequest
  log(id: string): TaskLog
  replaceTask(id: string, task: TesTask): void
  /** Adds to `system_logs`, and replaces the other fields. */
  extendLog(id: string, more: Partial<TaskLog>): void
  update(id: string, change: Partial<TaskStatus>): void
}

export const taskIdPattern = /^[0-9a-f]{20}$/
export const tasksMax = 10_000
const systemLogsMax = 200

export async function openTaskStore(directory: string, terminal: Terminal): Promise<TaskStore> {
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const pathOf = (id: string, name: string): string => join(directory, id, `${name}.json`)
  const read = (id: string, name: string): unknown =>
    JSON.parse(readFileSync(pathOf(id, name), 'utf8'))
  const write = (id: string, name: string, value: object): void =>
    replaceFile(pathOf(id, name), JSON.stringify(value))
  const remove = (id: string): void => rmSync(join(directory, id), { recursive: true, force: true })
  const all = new Map<string, TaskStatus>()
  let latestEpochMs = 0
  for (const id of readdirSync(directory)
    .filter((name) => taskIdPattern.test(name))
    .sort()) {
    try {
      if (existsSync(pathOf(id, 'status'))) all.set(id, read(id, 'status') as TaskStatus)
      else remove(id)
      latestEpochMs = all.get(id)?.createdEpochMs ?? latestEpochMs
    } catch (error) {
      await terminal.err.write(`warning: cannot read task ${id}: ${messageOf(error)}\n`)
    }
  }
  const unfinished = new Set(
    [...all.keys()].filter((id) => all.get(id)!.endedEpochMs === undefined),
  )
  const finished = [...all.values()]
    .filter(({ id }) => !unfinished.has(id))
    .sort((a, b) => a.endedEpochMs! - b.endedEpochMs!)
    .map(({ id }) => id)
  const put = (status: TaskStatus): void => {
    write(status.id, 'status', status)
    all.set(status.id, status)
  }
  const store: TaskStore = {
    all,
    unfinished,
    directoryOf: (id) => join(directory, id),
    create(request) {
      if (unfinished.size >= tasksMax) {
        throw failure('busy', `${tasksMax} tasks are unfinished; try again later`)
      }
      latestEpochMs = Math.max(latestEpochMs + 1, terminal.nowEpochMs())
      const id = latestEpochMs.toString(16).padStart(12, '0') + freshNonce().slice(0, 8)
      const { name = '', tags = {} } = request.task
      mkdirSync(join(directory, id), { mode: 0o700 })
      write(id, 'request', request)
      put({ id, name, tags, state: 'QUEUED', createdEpochMs: latestEpochMs })
      unfinished.add(id)
      return id
    },
    request: (id) => read(id, 'request') as TaskRequest,
    log: (id) =>
      existsSync(pathOf(id, 'log'))
        ? (read(id, 'log') as TaskLog)
        : { logs: [], outputs: [], system_logs: [] },
    replaceTask: (id, task) => write(id, 'request', { ...store.request(id), task }),
    extendLog(id, more) {
      const log = store.log(id)
      const lines = new Set([...log.system_logs, ...(more.system_logs ?? [])])
      write(id, 'log', { ...log, ...more, system_logs: [...lines].slice(-systemLogsMax) })
    },
    update(id, change) {
      put({ ...all.get(id)!, ...change })
      if (change.endedEpochMs === undefined || !unfinished.delete(id)) return
      if (finished.push(id) <= tasksMax) return
      const oldest = finished.shift()!
      all.delete(oldest)
      remove(oldest)
    },
  }
  return store
}

/** Writes a private file durably. */
export function replaceFile(path: string, text: string): void {
  writeFileSync(`${path}.new`, text, { mode: 0o600, flush: true })
  renameSync(`${path}.new`, path)
}

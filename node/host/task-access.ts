// Gives a home access to a running task of its job: it can list and read the files in the task's
// directory, and run a process of the owner alongside the task.
//
// Invariants: nothing outside the task's directory is read, and no link is followed. A process is
// started only by a request that the job's owner has signed, and only once. The number of sessions,
// their duration and their buffered output are bounded. No session outlives the task.

import { fromBase64, toBase64 } from '../../protocol/base/crypto.ts'
import { decode, encode } from '../../protocol/base/encoding.ts'
import type { SiteName, TrancheId } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import {
  integer,
  literal,
  record,
  shaped,
  text,
  trancheId,
  union,
} from '../../protocol/base/shape.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import {
  readExec,
  requestAgeMsMax,
  requestBytesMax,
  type Exec,
} from '../../protocol/rules/jobs/request.ts'
import type { Loop } from '../loop/loop.ts'
import { get } from '../loop/tables.ts'
import type { Driver } from '../scheduler/driver.ts'
import { spawnPiped, type Piped } from '../scheduler/processes/exec.ts'
import type { Workspace } from '../staging/workspace.ts'
import { clock, type Timer } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'

export interface TaskAccessParts {
  readonly loop: Loop
  readonly workspace: Workspace
  readonly driver: Pick<Driver, 'enter'>
}

export interface TaskAccess {
  handles(request: string): boolean
  answer(from: SiteName, request: string): Promise<string>
  stop(): void
}

/** Prefix that distinguishes task requests from other requests between sites. */
export const taskRequestPrefix = 'gridnode/task\n'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const requestShape = union('kind', {
  look: record({
    kind: literal('look'),
    tranche: trancheId(),
    task: integer({ min: 0, max: limits.taskNumberMax }),
    /** '' is the directory itself. */
    path: text({ bytesMax: limits.pathBytes }),
    offset: count,
  }),
  exec: record({
    kind: literal('exec'),
    tranche: trancheId(),
    task: integer({ min: 0, max: limits.taskNumberMax }),
    /** The owner's signed request. */
    note: text({ bytesMax: requestBytesMax }),
    /** Offset of the first output byte to return. */
    offset: count,
  }),
})

const readBytesMax = 256 * 1024
const sessionsMax = 64
const sessionsPerHome = 16
const sessionsPerTask = 4
/** Limit on input that the process has not read yet. Further input must be sent again. */
const unreadBytesMax = 1024 * 1024
/** Limit on output that has not been fetched. At the limit the process is blocked. */
const bufferedBytesMax = 1024 * 1024
/** How long a request waits for output before it gets an empty response; shorter for a terminal. */
const waitMs = 1_000
const typingWaitMs = 80
/** A session without requests ends after this time. */
const idleMs = 60_000
const sweepMs = 1_000
const closedMax = 100_000

interface Session {
  /** The owner's key and the session name. The name alone may be known to another user. */
  readonly key: string
  readonly home: SiteName
  readonly tranche: TrancheId
  readonly task: number
  process: Piped | undefined
  output: Buffer
  /** Number of output bytes that were fetched and discarded. */
  dropped: number
  taken: number
  code: number | undefined
  lastRequestMs: number
  readonly waitMs: number
  wake: (() => void) | undefined
  /** The terminal's device name, once reported, and its last set size. */
  tty: string | undefined
  size: string
}

type TaskResponse = Readonly<Record<string, string | number>>

export function openTaskAccess({ loop, workspace, driver }: TaskAccessParts): TaskAccess {
  const sessions = new Map<string, Session>()
  /** Closed sessions, retained for as long as their first request could be replayed. */
  const closed = new Map<string, number>()
  // Older requests are rejected, because sessions are not remembered across restarts.
  const openedMs = clock.now()

  const isRunning = (tranche: TrancheId, task: number): boolean =>
    get(loop.tables, 'hostTasks', taskKey(tranche, task))?.state === 'running'

  const drop = (session: Session): void => {
    session.process?.terminate()
    sessions.delete(session.key)
    closed.set(session.key, clock.monotonicMs())
  }

  /** Runs only while there are sessions, open or closed. */
  let sweeper: Timer | undefined
  const sweep = (): void => {
    const now = clock.monotonicMs()
    for (const session of sessions.values()) {
      const hasFinished = !isRunning(session.tranche, session.task)
      if (hasFinished) session.process?.kill()
      if (now - session.lastRequestMs > idleMs) drop(session)
    }
    for (const [key, at] of closed) if (now - at > 2 * requestAgeMsMax) closed.delete(key)
    sweeper = sessions.size + closed.size > 0 ? clock.after(sweepMs, sweep) : undefined
  }

  const start = async (
    session: Session,
    { command, terminal, rows, columns }: Exec,
  ): Promise<string | undefined> => {
    if (!driver.enter) return 'this scheduler does not support running commands inside a task'
    const entered = await driver.enter(session.tranche, session.task, clock.deadline(waitMs * 10))
    if (!entered.ok) return entered.refusal.words
    if (sessions.get(session.key) !== session) return 'the host is shutting down'
    const { prefix, imagePrefix = [], environment, cwd } = entered.value
    // The host's programs provide the terminal, because an image may lack them.
    const inside = [...imagePrefix, ...command]
    const argv = terminal === 1 ? onTerminal(inside, { rows, columns }) : inside
    let isFirst = terminal === 1
    session.process = spawnPiped([...prefix, ...argv], {
      env: { ...environment, TERM: terminal === 1 ? 'xterm' : 'dumb' },
      cwd,
      onOutput(bytes) {
        session.output = Buffer.concat([session.output, bytes])
        if (isFirst) extractTtyName(session)
        isFirst = false
        if (session.output.length >= bufferedBytesMax) session.process?.pause()
        session.wake?.()
      },
      onExit(code) {
        session.code = code
        session.wake?.()
      },
    })
    return undefined
  }

  /** Resizes the terminal from a separate process. Every request repeats the size. */
  const resize = async (session: Session, { rows, columns }: Exec): Promise<void> => {
    const size = `${rows} ${columns}`
    const { tty } = session
    if (tty === undefined || size === session.size || rows === 0 || columns === 0) return
    session.size = size
    const entered = await driver.enter?.(session.tranche, session.task, clock.deadline(waitMs * 10))
    if (!entered?.ok) return
    const { prefix, environment, cwd } = entered.value
    const set = ['stty', '-F', tty, 'rows', String(rows), 'cols', String(columns)]
    spawnPiped([...prefix, ...set], {
      env: environment,
      cwd,
      onOutput: () => undefined,
      onExit: () => undefined,
    }).closeInput()
  }

  const sessionOf = async (
    params: { key: string; home: SiteName; tranche: TrancheId; task: number },
    { exec, at }: { exec: Exec; at: number },
  ): Promise<Session | string> => {
    if (closed.has(params.key)) return 'the session has ended'
    if (exec.command.length === 0) return 'session not found; it may have timed out'
    if (at < openedMs) return 'the host restarted after the request was sent; try again'
    const open = [...sessions.values()]
    const ofTask = open.filter(
      ({ tranche, task }) => tranche === params.tranche && task === params.task,
    )
    const ofHome = open.filter(({ home }) => home === params.home)
    if (
      sessions.size >= sessionsMax ||
      ofTask.length >= sessionsPerTask ||
      ofHome.length >= sessionsPerHome ||
      closed.size >= closedMax
    ) {
      return (
        `too many sessions (${ofTask.length} in this task, ${ofHome.length} from ` +
        `${params.home}); close one or try again later`
      )
    }
    const session: Session = {
      ...params,
      process: undefined,
      output: Buffer.alloc(0),
      dropped: 0,
      taken: 0,
      code: undefined,
      lastRequestMs: clock.monotonicMs(),
      wake: undefined,
      waitMs: exec.terminal === 1 ? typingWaitMs : waitMs,
      tty: undefined,
      size: `${exec.rows} ${exec.columns}`,
    }
    sessions.set(session.key, session)
    sweeper ??= clock.after(sweepMs, sweep)
    const why = await start(session, exec).catch(messageOf)
    if (why === undefined) return session
    drop(session)
    return why
  }

  const exec = async (
    tranche: TrancheId,
    { note, offset, task }: { note: string; offset: number; task: number },
  ): Promise<TaskResponse> => {
    const known = get(loop.tables, 'hostTranches', tranche)
    const job = known && get(loop.tables, 'hostJobs', known.contract)
    if (!known || !job) return over()
    const { key } = job.document
    const read = readExec(note, { key, home: known.home, nowMs: clock.now() })
    if (!read.ok) return refused(read.refusal.detail)
    const { exec: params, job: id } = read.value
    const isTarget = id !== '' && job.job.startsWith(id) && params.task === task
    const name = `${key}/${params.session}`
    const open = sessions.get(name)
    if (!isTarget || (open && (open.tranche !== tranche || open.task !== task))) {
      return refused('the request is for another task')
    }
    if (!open && !isRunning(tranche, task)) return refused('the task is not running')
    const session =
      open ?? (await sessionOf({ key: name, home: known.home, tranche, task }, read.value))
    if (typeof session === 'string') return refused(session)
    if (params.leave === 1) {
      drop(session)
      return over()
    }
    session.lastRequestMs = clock.monotonicMs()
    writeInput(session, params)
    void resize(session, params).catch(() => undefined)
    return readOutput(session, offset, drop)
  }

  return {
    handles: (request) => request.startsWith(taskRequestPrefix),
    async answer(from, request) {
      const value = decode(request.slice(taskRequestPrefix.length), {
        bytesMax: 2 * requestBytesMax,
      })
      const params = value.ok ? shaped(requestShape, value.value) : value
      if (!params.ok) return encode(refused(params.refusal.detail))
      const { tranche, task } = params.value
      if (get(loop.tables, 'hostTranches', tranche)?.home !== from) return encode(over())
      try {
        if (params.value.kind === 'exec') return encode(await exec(tranche, params.value))
        const { path, offset } = params.value
        const directory = workspace.directory(tranche, task)
        return encode(await readPath(workspace, directory, { path, offset }))
      } catch (error) {
        return encode(refused(messageOf(error)))
      }
    },
    stop() {
      sweeper?.stop()
      for (const session of sessions.values()) session.process?.kill()
      sessions.clear()
    },
  }
}

function over(): TaskResponse {
  return { kind: 'over' }
}

function refused(detail: string): TaskResponse {
  return { kind: 'refused', detail: detail.slice(0, 500) }
}

/** Writes each input byte exactly once, even if a request is repeated. */
function writeInput(session: Session, { input, before, end }: Exec): void {
  const bytes = fromBase64(input)
  const { process } = session
  if (!bytes || !process || session.code !== undefined) return
  if (process.unreadBytes() >= unreadBytesMax) return
  const fresh = bytes.subarray(Math.max(0, session.taken - before))
  if (before <= session.taken && fresh.length > 0) {
    process.write(fresh)
    session.taken = before + bytes.length
  }
  if (end === 1 && session.taken === before + bytes.length) process.closeInput()
}

/** Returns the output from `offset` onward, waiting briefly if there is none. */
async function readOutput(
  session: Session,
  offset: number,
  drop: (session: Session) => void,
): Promise<TaskResponse> {
  const start = Math.max(0, offset - session.dropped)
  session.output = session.output.subarray(Math.min(start, session.output.length))
  session.dropped = Math.max(session.dropped, offset)
  if (session.output.length < bufferedBytesMax) session.process?.resume()
  if (session.output.length === 0 && session.code === undefined) {
    await new Promise<void>((resolve) => {
      const timer = clock.after(session.waitMs, resolve)
      session.wake = () => {
        timer.stop()
        resolve()
      }
    })
    session.wake = undefined
  }
  const bytes = session.output.subarray(0, readBytesMax)
  const isAll = bytes.length === session.output.length
  const ended = session.code !== undefined && isAll
  // The last output may be lost in transit, so the session ends only when none is left to fetch.
  if (ended && bytes.length === 0) drop(session)
  return {
    kind: 'session',
    bytes: toBase64(bytes),
    taken: session.taken,
    over: ended ? 1 : 0,
    code: session.code ?? 0,
  }
}

/** Removes and stores the first line of terminal output, which is the device name. */
function extractTtyName(session: Session): void {
  // The sandbox of a task with an image has its /dev below the image.
  const found = /^((?:\/[\w.-]+)?\/dev\/pts\/\d+)\r?\n/.exec(
    session.output.toString('latin1', 0, 64),
  )
  if (!found) return
  session.tty = found[1]
  session.output = session.output.subarray(found[0].length)
}

/** Wraps the command in `script` (util-linux), which gives it a terminal. */
function onTerminal(
  command: readonly string[],
  { rows, columns }: { rows: number; columns: number },
): readonly string[] {
  const size = rows > 0 && columns > 0 ? `stty rows ${rows} cols ${columns} 2>/dev/null; ` : ''
  const words = command.map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(' ')
  return ['script', '-qefc', `tty; ${size}exec ${words}`, '/dev/null']
}

async function readPath(
  workspace: Workspace,
  directory: string,
  at: { path: string; offset: number },
): Promise<TaskResponse> {
  const { path, offset } = at
  const seen = await workspace.inspect(directory, path, { offset, bytesMax: readBytesMax })
  if (seen.kind === 'directory') {
    const entries = JSON.stringify(seen.entries)
    return { kind: 'directory', entries }
  }
  return { kind: 'file', bytes: toBase64(seen.bytes), size: seen.sizeBytes }
}

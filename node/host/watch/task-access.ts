// Gives a home access to a running task of its job: it can list and read the files in the task's
// directory, and run a process of the owner alongside the task. The files of a finished task can be
// read while they are kept [RUN-18].
//
// Invariants: nothing outside the task's directory is read, and no link is followed. Sessions are
// streamed (sessions/streamed.ts) or, for older homes and commands, polled by the requests here.

import type { Duplex } from 'node:stream'
import { fromBase64, toBase64 } from '../../../protocol/base/crypto.ts'
import { decode, encode } from '../../../protocol/base/encoding.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import {
  integer,
  literal,
  optional,
  record,
  shaped,
  text,
  trancheId,
  union,
} from '../../../protocol/base/shape.ts'
import { requestBytesMax, type Exec } from '../../../protocol/rules/jobs/request.ts'
import { vouchesShape } from '../../../protocol/rules/jobs/users/vouch.ts'
import type { Loop } from '../../loop/loop.ts'
import { get } from '../../loop/tables.ts'
import type { InspectedPath } from '../../staging/inspect.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { orTimeout } from '../../system/waiting.ts'
import type { KeptTasks } from '../accounts/kept-tasks.ts'
import {
  openSessions,
  type SessionDriver,
  type SessionProcess,
  type SessionRequest,
} from '../sessions/registry.ts'
import { serveSession } from '../sessions/streamed.ts'

interface TaskAccessParts {
  readonly site: SiteName
  readonly loop: Loop
  readonly workspace: Workspace
  readonly kept?: KeptTasks
  readonly driver: SessionDriver
}

export interface TaskAccess {
  handles(request: string): boolean
  answer(from: SiteName, request: string): Promise<string>
  /** Serves a streamed session whose first frame has been read. */
  serve(stream: Duplex, request: SessionRequest): void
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
    vouches: optional(vouchesShape),
    /** Offset of the first output byte to return. */
    offset: count,
  }),
})

const readBytesMax = 256 * 1024
/** Limit on input that the process has not read yet. Further input must be sent again. */
const unreadBytesMax = 1024 * 1024
/** Limit on output that has not been fetched. At the limit the process is blocked. */
const bufferedBytesMax = 1024 * 1024
/** How long a request waits for output before it gets an empty response; shorter for a terminal. */
const waitMs = 1_000
const typingWaitMs = 80
/** A session without requests ends after this time. */
const idleMs = 60_000

interface Session {
  process: SessionProcess | undefined
  output: Buffer
  /** Number of output bytes that were fetched and discarded. */
  dropped: number
  taken: number
  code: number | undefined
  idle: Timer | undefined
  readonly waitMs: number
  wake: (() => void) | undefined
}

type TaskResponse = Readonly<Record<string, string | number>>

export function openTaskAccess({
  site,
  loop,
  workspace,
  kept,
  driver,
}: TaskAccessParts): TaskAccess {
  const sessions = openSessions({ site, loop, driver })
  const polled = new Map<string, Session>()

  const exec = async (request: SessionRequest, offset: number): Promise<TaskResponse> => {
    const verified = sessions.verify(request)
    if (!verified.ok) return refused(verified.refusal.detail)
    const { name, exec: params } = verified.value
    const open = polled.get(name)
    const session: Session = open ?? {
      process: undefined,
      output: Buffer.alloc(0),
      dropped: 0,
      taken: 0,
      code: undefined,
      idle: undefined,
      wake: undefined,
      waitMs: params.terminal === 1 ? typingWaitMs : waitMs,
    }
    const drop = (): void => {
      session.idle?.stop()
      session.process?.close()
      polled.delete(name)
    }
    if (!open) {
      polled.set(name, session)
      const started = await sessions.start(verified.value, {
        onOutput(bytes) {
          session.output = Buffer.concat([session.output, bytes])
          if (session.output.length >= bufferedBytesMax) session.process?.pause()
          session.wake?.()
        },
        onExit(code) {
          session.code = code
          session.wake?.()
        },
      })
      if (!started.ok) {
        drop()
        return refused(started.refusal.detail)
      }
      session.process = started.value
    }
    // The user may also have left while the process was starting.
    if (params.leave === 1 || polled.get(name) !== session) {
      drop()
      return over()
    }
    session.idle?.stop()
    session.idle = clock.after(idleMs, drop)
    writeInput(session, params)
    session.process?.resize(params)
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
      const isKept = params.value.kind === 'look' && kept?.homeOf(params.value) === from
      if (!isKept && get(loop.tables, 'hostTranches', tranche)?.home !== from) return encode(over())
      try {
        if (params.value.kind === 'exec') {
          const { note, vouches = [], offset } = params.value
          return encode(await exec({ from, tranche, task, note, vouches }, offset))
        }
        const { path, offset } = params.value
        const inPlace = get(loop.tables, 'hostTranches', tranche)?.asOwner?.in_place
        if (inPlace) return encode(refused(`the task runs in place; see ${inPlace.directory}`))
        const range = { offset, bytesMax: readBytesMax }
        const seen = isKept
          ? await kept.inspect(params.value, path, range)
          : await workspace.inspect(workspace.directory(tranche, task), path, range)
        return encode(responseOf(seen))
      } catch (error) {
        return encode(refused(messageOf(error)))
      }
    },
    serve: (stream, request) => serveSession(sessions, stream, request),
    stop() {
      sessions.stop()
      for (const session of polled.values()) session.idle?.stop()
      polled.clear()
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
  drop: () => void,
): Promise<TaskResponse> {
  const start = Math.max(0, offset - session.dropped)
  session.output = session.output.subarray(Math.min(start, session.output.length))
  session.dropped = Math.max(session.dropped, offset)
  if (session.output.length < bufferedBytesMax) session.process?.resume()
  if (session.output.length === 0 && session.code === undefined) {
    await orTimeout(new Promise<void>((resolve) => (session.wake = resolve)), session.waitMs)
    session.wake = undefined
  }
  const bytes = session.output.subarray(0, readBytesMax)
  const isAll = bytes.length === session.output.length
  const ended = session.code !== undefined && isAll
  // The last output may be lost in transit, so the session ends only when none is left to fetch.
  if (ended && bytes.length === 0) drop()
  return {
    kind: 'session',
    bytes: toBase64(bytes),
    taken: session.taken,
    over: ended ? 1 : 0,
    code: session.code ?? 0,
  }
}

function responseOf(seen: InspectedPath): TaskResponse {
  if (seen.kind === 'directory') {
    const entries = JSON.stringify(seen.entries)
    return { kind: 'directory', entries }
  }
  return { kind: 'file', bytes: toBase64(seen.bytes), size: seen.sizeBytes }
}

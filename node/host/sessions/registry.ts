// Starts and tracks the processes that users run in their tasks.
//
// Invariants: a process is started only by a request that the job's owner or the task's assignee has
// signed, and only once [ASK-4]. The number of sessions is bounded [STREAM-2]. No process outlives
// its task.

import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import {
  readExec,
  readSigned,
  requestAgeMsMax,
  type Exec,
} from '../../../protocol/rules/jobs/request.ts'
import { isWithinShare, sessionBounds } from '../../../protocol/rules/jobs/session-frames.ts'
import { readAssignment, unisolatedText } from '../../../protocol/rules/jobs/users/assignment.ts'
import type { Loop } from '../../loop/loop.ts'
import { get } from '../../loop/tables.ts'
import type { Driver, TaskEntry } from '../../scheduler/driver.ts'
import { spawnPiped, type Piped } from '../../scheduler/processes/exec.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { reverseWord } from '../../web/channel-frames.ts'
import { endWarnings, type EndWarning } from '../rentals/end-warnings.ts'
import { portCommand } from './port-program.ts'
import { reverseCommand } from './reverse-program.ts'
import { openTerminal, type TerminalSize } from './terminal.ts'

export interface SessionRequest {
  /** The site that sent the request. */
  readonly from: SiteName
  readonly tranche: TrancheId
  readonly task: number
  /** The user's signed request. */
  readonly note: string
  readonly vouches: readonly string[]
  readonly assignment?: string
}

export interface VerifiedRequest extends SessionRequest {
  /** The user's key and the session id. The id alone may be known to another user. */
  readonly name: string
  /** The key that signed the request, in hexadecimal. */
  readonly key: string
  /** The job's user at its home, or the assignee. */
  readonly user: string
  /** [ASSIGN-2] */
  readonly needsIsolation: boolean
  readonly signedEpochMs: number
  readonly exec: Exec
}

interface SessionRefusal {
  /** A later request may succeed after `not_running` and `busy`. */
  readonly reason: 'not_running' | 'busy' | 'conflict'
  readonly detail: string
}

export interface SessionProcess extends Omit<Piped, 'kill' | 'terminate'> {
  resize(size: TerminalSize): void
  /** Terminates the process and ends the session. */
  close(): void
}

type SessionHandlers = Pick<Parameters<typeof spawnPiped>[1], 'onOutput' | 'onError' | 'onExit'>

export interface Sessions {
  verify(request: SessionRequest): Outcome<VerifiedRequest, SessionRefusal>
  start(
    request: VerifiedRequest,
    handlers: SessionHandlers,
  ): Promise<Outcome<SessionProcess, SessionRefusal>>
  stop(): void
}

interface Session extends Pick<VerifiedRequest, 'from' | 'user' | 'tranche' | 'task'> {
  process: Piped | undefined
  /** [RENT-15] Shows the warnings of a rental's end that are due. Set only for a terminal. */
  warn?: () => void
}

export type SessionDriver = Partial<Pick<Driver, 'enter' | 'isolation'>>

const enterMs = 10_000
const sweepMs = 1_000
const closedMax = 100_000

export function openSessions({
  site,
  loop,
  driver,
}: {
  readonly site: SiteName
  readonly loop: Loop
  readonly driver: SessionDriver
}): Sessions {
  const sessions = new Map<string, Session>()
  /** Closed sessions, oldest first, retained for as long as their request could be replayed. */
  const closed = new Map<string, number>()
  // Older requests are rejected, because sessions are not remembered across restarts.
  const openedMs = clock.now()

  const isRunning = ({ tranche, task }: Session | SessionRequest): boolean =>
    get(loop.tables, 'hostTasks', taskKey(tranche, task))?.state === 'running'

  /** Runs only while there are sessions, open or closed. */
  let sweeper: Timer | undefined
  const sweep = (): void => {
    for (const session of sessions.values()) {
      if (isRunning(session)) session.warn?.()
      else session.process?.kill()
    }
    for (const [name, atMs] of closed) {
      if (clock.monotonicMs() - atMs <= 2 * requestAgeMsMax) break
      closed.delete(name)
    }
    sweeper = sessions.size + closed.size > 0 ? clock.after(sweepMs, sweep) : undefined
  }

  function checkStart(request: VerifiedRequest): Outcome<undefined, SessionRefusal> {
    const { name, exec } = request
    if (!isRunning(request)) return refused('not_running', 'the task is not running')
    if (closed.has(name)) return refused('conflict', 'the session has ended')
    if (sessions.has(name)) return refused('conflict', 'the session has already started')
    if (exec.command.length === 0 && exec.port === undefined) {
      return refused('conflict', 'the request has no command')
    }
    if (request.signedEpochMs < openedMs) {
      return refused('busy', 'the host restarted after the request was sent; try again')
    }
    const exceeded =
      closed.size >= closedMax
        ? `${closed.size} recently closed`
        : exceededLimit([...sessions.values()], request, site)
    return exceeded === undefined
      ? ok(undefined)
      : refused('busy', `too many sessions (${exceeded}); close one or try again later`)
  }

  async function enter({
    tranche,
    task,
    needsIsolation,
  }: VerifiedRequest): Promise<Outcome<TaskEntry, SessionRefusal>> {
    if (!driver.enter) {
      return refused('conflict', 'this scheduler does not support running commands inside a task')
    }
    try {
      const entered = await driver.enter(tranche, task, clock.deadline(enterMs))
      if (entered.ok && needsIsolation && !entered.value.isolation) {
        return refused('conflict', unisolatedText(site))
      }
      if (entered.ok) return entered
      const { reason, words } = entered.refusal
      return refused(reason === 'state' ? 'not_running' : 'conflict', words)
    } catch (error) {
      return refused('busy', messageOf(error))
    }
  }

  return {
    verify(request) {
      const { from, tranche, task, note, vouches } = request
      const known = get(loop.tables, 'hostTranches', tranche)
      const job = known?.home === from && get(loop.tables, 'hostJobs', known.contract)
      if (!job) return refused('not_running', 'the task has already finished at its host')
      const assigned =
        request.assignment === undefined
          ? ok(undefined)
          : readAssignment(request.assignment, { home: from, job: job.job })
      if (!assigned.ok) return refused('conflict', assigned.refusal)
      const assignment = assigned.value
      const owner = {
        key: job.document.key,
        home: from,
        nowMs: clock.systemNow(),
        vouches,
        assignment,
      }
      // [LOGIN-4] As the job's home, this site has already checked that the signer may enter.
      const signed = from === site ? readSigned(note) : undefined
      const read = readExec(
        note,
        signed?.ok ? { ...owner, key: (assignment ?? signed.value).key, vouches: [] } : owner,
      )
      if (!read.ok) return refused('conflict', read.refusal.detail)
      const { exec, job: id, key, at } = read.value
      const name = `${key}/${exec.session}`
      const open = sessions.get(name)
      const isTarget = id !== '' && job.job.startsWith(id) && exec.task === task
      if (!isTarget || (open && !isSameTask(open, request))) {
        return refused('conflict', 'the request is for another task')
      }
      // [OWNER-1] Other keys of the user would gain access to the account.
      const isAccount =
        key === job.document.key ||
        (get(loop.tables, 'keys', key)?.account ?? -1) === known.asOwner?.uid
      if (known.asOwner && !isAccount && driver.isolation?.sandbox === 'bubblewrap') {
        return refused('conflict', `the task runs in place; enter it from a login at ${site}`)
      }
      const user = assignment?.assignee ?? job.document.user
      const needsIsolation = assignment?.shared_account === 0
      return ok({ ...request, name, key, user, needsIsolation, signedEpochMs: at, exec })
    },

    async start(request, handlers) {
      const allowed = checkStart(request)
      if (!allowed.ok) return allowed
      const { name, from, user, tranche, task, exec } = request
      const session: Session = { from, user, tranche, task, process: undefined }
      sessions.set(name, session)
      sweeper ??= clock.after(sweepMs, sweep)
      const close = (): void => {
        if (!sessions.delete(name)) return
        session.process?.terminate()
        closed.set(name, clock.monotonicMs())
      }
      const entered = await enter(request)
      if (!sessions.has(name)) return refused('busy', 'the host is shutting down')
      const onExit: SessionHandlers['onExit'] = (code) => {
        delete session.warn
        handlers.onExit(code)
      }
      const spawned = entered.ok ? spawnIn(entered.value, exec, { ...handlers, onExit }) : entered
      if (!spawned.ok) {
        close()
        return spawned
      }
      session.process = spawned.value
      const known = get(loop.tables, 'hostTranches', tranche)
      const contract = known && get(loop.tables, 'hostContracts', known.contract)
      // The output of other sessions may be data, which a warning would corrupt.
      if (contract && hasTerminal(exec)) {
        session.warn = warner(endWarnings(contract), handlers.onOutput)
      }
      return ok({ ...spawned.value, close })
    },

    stop() {
      sweeper?.stop()
      for (const session of sessions.values()) session.process?.kill()
      sessions.clear()
    },
  }
}

/** [STREAM-2] Returns the limit that another session would exceed. */
function exceededLimit(
  open: readonly Session[],
  request: VerifiedRequest,
  site: SiteName,
): string | undefined {
  const { from, user, exec } = request
  const ofHome = open.filter((one) => one.from === from)
  const inTask = ofHome.filter((one) => isSameTask(one, request)).length
  if (inTask >= sessionBounds.perTask) return `${inTask} in this task`
  const own = ofHome.filter((one) => one.user === user).length
  // A browser opens many connections, which must not lock users out of their shells.
  const hasShare = (used: number, limit: number): boolean =>
    isWithinShare({ own, used, limit: exec.port === undefined ? limit : limit - limit / 8 })
  if (!hasShare(open.length, sessionBounds.perHost)) {
    return `${own} of ${user}, ${open.length} at ${site}`
  }
  return from === site || hasShare(ofHome.length, sessionBounds.perHome)
    ? undefined
    : `${own} of ${user}, ${ofHome.length} from ${from}`
}

/** Returns a function that writes the latest warning that is due, once. */
function warner(warnings: readonly EndWarning[], write: SessionHandlers['onOutput']): () => void {
  let shown: EndWarning | undefined
  return () => {
    const due = warnings.findLast(({ epochMs }) => epochMs <= clock.now())
    if (!due || due === shown) return
    shown = due
    write(Buffer.from(`\r\n\u0007${due.message}\r\n`))
  }
}

function hasTerminal({ terminal, port }: Exec): boolean {
  return terminal === 1 && port === undefined
}

function spawnIn(
  entry: TaskEntry,
  exec: Exec,
  handlers: SessionHandlers,
): Outcome<Piped & Pick<SessionProcess, 'resize'>, SessionRefusal> {
  const { prefix, innerPrefix = [], environment, unbufferedVariable, cwd } = entry
  const inside = [...innerPrefix, ...exec.command]
  const isTerminal = hasTerminal(exec)
  const terminal = isTerminal ? openTerminal(entry, exec, handlers.onOutput) : undefined
  const argv =
    exec.port === undefined
      ? (terminal?.wrap(inside) ?? withPipedOutput(inside, unbufferedVariable))
      : exec.command[0] === reverseWord
        ? reverseCommand(exec.port, entry.isolation)
        : portCommand(exec.port, entry.isolation)
  const env = {
    ...environment,
    ...(unbufferedVariable && { [unbufferedVariable]: '1' }),
    TERM: isTerminal ? 'xterm' : 'dumb',
  }
  try {
    const process = spawnPiped([...prefix, ...argv], {
      env,
      cwd,
      onError: (!isTerminal && handlers.onError) || handlers.onOutput,
      onOutput: terminal?.onOutput ?? handlers.onOutput,
      onExit(code) {
        terminal?.close()
        handlers.onExit(code)
      },
    })
    return ok({ ...process, resize: (size) => terminal?.resize(size) })
  } catch (error) {
    return refused('conflict', `cannot start the command: ${messageOf(error)}`)
  }
}

/** Unbuffered, srun gives its command a terminal as output, to which tar refuses to write. */
function withPipedOutput(command: readonly string[], unbufferedVariable = ''): readonly string[] {
  if (unbufferedVariable === '') return command
  const program = `unset ${unbufferedVariable}
exec 3>&1
code=$({ { (exec "$@" 3>&- 4>&-); echo "$?" >&4; } | command -p cat >&3; } 4>&1)
exit "\${code:-137}"`
  return ['/bin/sh', '-c', program, 'gridnode-exec', ...command]
}

function isSameTask(open: Session, { tranche, task }: SessionRequest): boolean {
  return open.tranche === tranche && open.task === task
}

function refused(reason: SessionRefusal['reason'], detail: string): Outcome<never, SessionRefusal> {
  return refuse({ reason, detail })
}

// Shows the progress of a job for `--wait`: one line per event, plus a status line on a terminal.
// Ctrl-C stops watching without cancelling the job. The command reconnects if the daemon restarts.

import type { JobDetail, JobEvent, JobSummary } from '../../../protocol/api/jobs.ts'
import { shownState, returnText } from '../../../protocol/api/shown-state.ts'
import { amountText } from '../../../protocol/base/amount-text.ts'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import { formatBytes, formatDuration, plural } from '../../../protocol/base/units.ts'
import { uploadedText } from '../../../protocol/rules/jobs/data/upload-text.ts'
import { stagingText } from '../../../protocol/rules/market/locality/transfer-text.ts'
import { wrap, type Context } from '../../base/command.ts'
import { ConnectionLost } from '../../base/exchange.ts'
import { CommandFailure, exitCodes, hasCode, messageOf } from '../../base/failure.ts'
import { inLocalTime, printable } from '../../base/output.ts'
import { bar, liveLine, transferText, type LiveLine } from '../../base/progress.ts'
import { resumed } from '../../base/resume.ts'
import type { Terminal } from '../../base/terminal.ts'
import { fetchResults } from '../../jobs/fetch-results.ts'
import { localJob, type JobReader } from '../../jobs/job-home.ts'
import { endedText, failedTasksText } from '../../jobs/job-text.ts'
import { printBoth } from '../../jobs/task-output.ts'
import { unreturnedText } from '../../jobs/unreturned-text.ts'
import { wasteLine } from '../../jobs/usage-text.ts'
import { bidText } from '../../jobs/why-text.ts'
import { judgeWithoutAgent, verdictsOf } from '../../results/check/fetched-verdicts.ts'

export interface Watch {
  readonly job: string
  /** See `jobLabel`. */
  readonly label: string
  /** Set for a job with a remote home, which sends no events. */
  readonly remote?: JobReader
  readonly fetchInto: string | undefined
  /** With --json, whether to print the submission as the first line. */
  readonly announce: boolean
  readonly quiet: boolean
  readonly isSubmission?: true
  readonly timeout?: AbortSignal | undefined
  /** Called if an interrupt or the timeout ends the watch. */
  readonly onAbandoned?: () => void
}

/** Minimum interval between two lines about the same state. */
const progressIntervalMs = 2_000
const pollMsMax = 10_000

/** Watches a job until it finishes, and returns its exit code. */
export async function watchJob(context: Context, watch: Watch): Promise<number> {
  const { terminal, json } = context
  const interrupted = new AbortController()
  const undo = terminal.onInterrupt(() => interrupted.abort(new Error('interrupted')))
  const abandoned = AbortSignal.any([interrupted.signal, ...(watch.timeout ? [watch.timeout] : [])])
  context.client().awaitJob(abandoned)
  const line = liveLine(terminal)
  const display: Display = {
    watch,
    line,
    printed: new Map(),
    startedEpochMs: terminal.nowEpochMs(),
    status: undefined,
    printedState: '',
    printedStateEpochMs: 0,
  }
  const stopped = new AbortController()
  if (json && watch.announce) {
    await terminal.out.write(`${JSON.stringify({ kind: 'submitted', job: watch.job })}\n`)
  }
  try {
    void updateClock(context, display, stopped.signal)
    const ended = await follow(context, display, abandoned)
    stopped.abort()
    line.clear()
    undo()
    const isJudged = await judgeWithoutAgent(context, watch.job)
    const summary = isJudged ? await withVerdict(context, ended) : ended
    const judged = await verdictsOf(context, watch.job)
    if (json) await terminal.out.write(`${JSON.stringify({ kind: 'end', summary, ...judged })}\n`)
    return await finish(context, watch, summary)
  } catch (error) {
    line.clear()
    if (!abandoned.aborted || stopped.signal.aborted) throw error
    watch.onAbandoned?.()
    if (!interrupted.signal.aborted) {
      await terminal.err.write(`timed out: job ${watch.label} has not finished\n`)
      return exitCodes.timedOut
    }
    await terminal.err.write(
      `${terminal.err.tty ? '\n' : ''}job ${watch.label} keeps running. Next:\n  ` +
        `${context.suggest('status', watch.label)}   show its state\n  ` +
        `${context.suggest('logs', watch.label)}     print its output\n  ` +
        `${context.suggest('fetch', watch.label)}    download its results\n  ` +
        `${context.suggest('cancel', watch.label)}   cancel it\n`,
    )
    return exitCodes.interrupted
  } finally {
    stopped.abort()
    undo()
  }
}

/** [COMMIT-4] A verdict may have failed the job after its end. */
async function withVerdict({ client }: Context, summary: JobSummary): Promise<JobSummary> {
  const { state, note, tasks } = await localJob(client(), summary.job).status()
  return { ...summary, state, note, tasks }
}

interface Display {
  readonly watch: Watch
  readonly line: LiveLine
  /** The last text printed for each subject, to suppress duplicates. */
  readonly printed: Map<string, string>
  readonly startedEpochMs: number
  /** The status line without the elapsed time; undefined until the first state is received. */
  status: string | undefined
  printedState: string
  printedStateEpochMs: number
}

/** Updates the elapsed time in the status line between events. */
async function updateClock(context: Context, display: Display, signal: AbortSignal): Promise<void> {
  const { terminal, json } = context
  if (!terminal.err.tty || json || display.watch.quiet) return
  try {
    for (;;) {
      await terminal.sleep(1_000, signal)
      showStatus(context, display)
    }
  } catch {
    // The watch has stopped.
  }
}

function showStatus({ terminal }: Context, display: Display): void {
  if (display.status === undefined) return
  const time = formatDuration(elapsedSeconds(terminal, display))
  display.line.show(`${display.status}, ${time}`, true)
}

function elapsedSeconds(terminal: Terminal, { startedEpochMs }: Display): number {
  return Math.max(0, Math.floor((terminal.nowEpochMs() - startedEpochMs) / 1_000))
}

/** Reads events until the job finishes, reconnecting if the daemon restarts. */
async function follow(
  context: Context,
  display: Display,
  signal: AbortSignal,
): Promise<JobSummary> {
  const { terminal, json } = context
  const { watch } = display
  const awards = new Set<string>()
  let state = ''
  let connections = 0
  const read = async function* (): AsyncIterable<JobEvent> {
    // After a reconnection, the daemon first repeats the job's current awards and state.
    let isReplay = connections++ > 0
    const events = watch.remote
      ? polledEvents(terminal, watch.remote, signal)
      : context.client().lines('GET /v1/jobs/:id/events', { id: watch.job, signal })
    for await (const event of events) {
      const text = JSON.stringify(event)
      const isRepeated = isReplay && (text === state || awards.has(text))
      if (event.kind === 'award') awards.add(text)
      else if (event.kind === 'state') [state, isReplay] = [text, false]
      if (!isRepeated) yield event
    }
    throw new ConnectionLost()
  }
  for await (const event of resumed(read, () => !signal.aborted)) {
    if (event.kind === 'end') return event.summary
    if (json) await terminal.out.write(`${JSON.stringify(event)}\n`)
    else if (!watch.quiet) await showEvent(context, event, display)
  }
  throw new ConnectionLost()
}

async function* polledEvents(
  terminal: Terminal,
  job: JobReader,
  signal: AbortSignal,
): AsyncIterable<JobEvent> {
  let previous = ''
  for (let pauseMs = 500; ; pauseMs = Math.min(pollMsMax, pauseMs * 1.5)) {
    const summary = await job.status()
    const current = JSON.stringify([summary.state, summary.tasks, summary.note])
    if (summary.endedEpochMs !== undefined) {
      yield { kind: 'end', summary }
      return
    }
    if (current !== previous) yield { kind: 'state', summary }
    previous = current
    await terminal.sleep(pauseMs, signal)
  }
}

async function showEvent(context: Context, event: JobEvent, display: Display): Promise<void> {
  const { terminal } = context
  const { line, watch } = display
  const print = (subject: string, text: string): void => printOnce(terminal, display, subject, text)
  // An array has thousands of awards and transfers, so only the first per site is printed.
  const printFirst = (subject: string, text: string): void => {
    if (!display.printed.has(subject)) print(subject, text)
  }
  switch (event.kind) {
    case 'state': {
      const { tasks, spent, staging } = event.summary
      const state = shownState(event.summary)
      printState(terminal, display, event.summary)
      const running = tasks.running > 0 ? `, ${tasks.running} running` : ''
      display.status =
        `${bar(tasks.done, tasks.total, 22)} ${staging ? stagingText(staging) : state}, ` +
        `${tasks.done}/${tasks.total} done${running}, ${amountText(spent)}`
      return showStatus(context, display)
    }
    case 'award':
      await printBids(context, watch.job, print)
      return printFirst(
        `award ${event.site}`,
        `awarded: ${taskNumbersText(event.tasks)} to ${event.site}`,
      )
    case 'transfer': {
      const isComplete = event.bytesDone >= event.bytesTotal
      const what =
        event.direction === 'in' ? `inputs to ${event.site}` : `results from ${event.site}`
      if (!isComplete) return line.show(transferText(what, event.bytesDone, event.bytesTotal))
      return printFirst(
        `${event.direction} ${event.site}`,
        `${what}: ${formatBytes(event.bytesTotal)}`,
      )
    }
    case 'end':
      return
  }
}

function printOnce(terminal: Terminal, display: Display, subject: string, text: string): void {
  if (display.printed.get(subject) === text) return
  display.printed.set(subject, text)
  const now = terminal.nowEpochMs()
  const time = formatDuration(elapsedSeconds(terminal, display)).padStart(6)
  const lines = wrap(printable(inLocalTime(text, now)), terminal.err.columns() - 9)
  display.line.print(`${time}  ${lines.join(`\n${' '.repeat(10)}`)}`)
}

/**
 * Prints a state change immediately. Progress within a state is rate-limited, and omitted while the
 * status line shows it.
 */
function printState(terminal: Terminal, display: Display, summary: JobSummary): void {
  const { note, tasks } = summary
  const state = shownState(summary)
  const now = terminal.nowEpochMs()
  // The shown state of an array of short tasks changes too often to print each change.
  const phase = tasks.total > 1 ? summary.state : state
  if (phase === display.printedState) {
    const live = terminal.err.tty && summary.state === 'active'
    if (live || now - display.printedStateEpochMs < progressIntervalMs) return
  }
  display.printedState = phase
  display.printedStateEpochMs = now
  printOnce(terminal, display, 'state', `${state}, ${tasks.done}/${tasks.total} done: ${note}`)
}

function taskNumbersText(tasks: string): string {
  return /^[0-9]+$/.test(tasks) ? `task ${tasks}` : `tasks ${tasks}`
}

/**
 * Prints each bid and refusal that led to an award once. It omits rounds without an award, which
 * the job's note explains, and sites that the job itself excludes.
 */
async function printBids(
  context: Context,
  job: string,
  print: (subject: string, text: string) => void,
): Promise<void> {
  const why = await localJob(context.client(), job).why()
  for (const round of why.rounds) {
    if (!round.rows.some(({ awardedTasks }) => awardedTasks)) continue
    for (const row of round.rows) {
      if (row.reason !== 'placement') print(`bid ${round.round} ${row.site}`, bidText(row))
    }
  }
}

async function finish(context: Context, watch: Watch, summary: JobSummary): Promise<number> {
  const { terminal, json, style } = context
  const job = watch.remote ?? localJob(context.client(), watch.job)
  const showsOutput = !json && !watch.quiet && summary.tasks.total === 1
  const isOutputShown = showsOutput && terminal.out.tty && (await printOutput(context, job))
  // Scripts parse the standard output. The report of a failure has the end of the log.
  const echoes = watch.isSubmission && !terminal.out.tty && watch.fetchInto === undefined
  if (showsOutput && echoes && summary.state === 'done')
    await printOutput({ ...context, terminal: { ...terminal, out: terminal.err } }, job)
  if (!json && !watch.quiet)
    await terminal.out.write(`${endedText(summary, style, terminal.out.columns())}\n`)
  let detail: JobDetail | undefined
  if (summary.state !== 'done') {
    detail = await job.status()
    const shown = isOutputShown ? withoutLogTails(detail) : detail
    if (!json) await terminal.err.write(failedTasksText(context, shown))
  }
  const { tasksIncomplete, checkpointsLost, hasUploads, lostWork } = summary
  if (tasksIncomplete || (!json && (checkpointsLost || hasUploads || lostWork))) {
    const latest = detail ?? (await job.status())
    const uploads =
      json || watch.quiet || !latest.uploads?.files
        ? ''
        : `${printable(uploadedText(latest.uploads))}\n`
    await terminal.err.write(uploads + unreturnedText(context, latest))
  }
  if (!json && !watch.quiet)
    await terminal.err.write(wasteLine(context, detail ?? (await job.status())))
  const returned = returnText(summary)
  if (returned && !json) await terminal.err.write(`job ${watch.label} ${printable(returned)}\n`)
  if (watch.fetchInto !== undefined) {
    const fetched = await fetchResults(context, job, {
      detail: detail ?? (await job.status()),
      into: watch.fetchInto,
      force: false,
    }).catch((error: unknown) => {
      // The commands that wait for a job have no --force.
      if (hasCode(error, 'exists')) {
        error.message += `\n  ${context.suggest('fetch', '--force', watch.label, shellWord(watch.fetchInto!))}`
      }
      // The job's own failure matters more to a script than an omitted link.
      if (detail && hasCode(error, 'incomplete'))
        throw new CommandFailure(exitCodeOf(detail), error.code, error.message)
      throw error
    })
    const text = json
      ? `${JSON.stringify({ kind: 'fetched', ...fetched })}\n`
      : `${plural(fetched.files, 'file')} in ${watch.fetchInto}\n`
    await terminal.out.write(watch.quiet && !json ? '' : text)
  } else if (!json && !watch.quiet && summary.sites.length > 0 && !neverStarted(detail)) {
    await terminal.err.write(`results: ${context.suggest('fetch', watch.label)}\n`)
  }
  return detail ? exitCodeOf(detail) : exitCodes.done
}

/** Tasks whose inputs could not be fetched have no results. */
function neverStarted(detail: JobDetail | undefined): boolean {
  const unstarted = detail?.taskRows.filter(({ reason }) => reason === 'source_failed')
  return detail !== undefined && unstarted?.length === detail.tasks.total
}

/**
 * Prints the output of a single-task job and returns whether it did. A read error is only a
 * warning, because the exit code must remain that of the job.
 */
async function printOutput(context: Context, job: JobReader): Promise<boolean> {
  const { terminal } = context
  try {
    const [row] = (await job.status()).taskRows
    if (row?.state !== 'done' && row?.state !== 'failed') return false
    const isLineOpen = await printBoth(
      context,
      (stream) => job.log({ task: row.task, stream, follow: false }),
      false,
    )
    if (isLineOpen) await terminal.out.write('\n')
    return true
  } catch (error) {
    await terminal.err.write(`warning: cannot read the output: ${printable(messageOf(error))}\n`)
    return false
  }
}

function withoutLogTails(detail: JobDetail): JobDetail {
  const failures = detail.failures?.map(({ tail: _, ...group }) => group)
  return { ...detail, ...(failures && { failures }) }
}

/**
 * Returns the exit code of the first failed task that has one, so that scripts can distinguish
 * failures.
 */
function exitCodeOf(detail: JobDetail): number {
  if (detail.state === 'done') return exitCodes.done
  const failed = detail.taskRows
    .filter((row) => row.state === 'failed' && row.exitCode !== undefined)
    .filter((row) => row.exitCode! >= 1 && row.exitCode! <= 255)
    .toSorted((a, b) => a.task - b.task)
  return failed[0]?.exitCode ?? exitCodes.failed
}

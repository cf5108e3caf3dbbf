// The agent's loop: runs the rounds of its duties when their jobs change at the daemon, when their
// lists of jobs change here, and when they are due.
//
// Invariants: there is one long poll for all duties. A change during a round is followed by another
// round. No failure of a round ends the loop, and each is logged.

import { existsSync } from 'node:fs'
import { dayMs } from '../../protocol/base/units.ts'
import type { Context } from '../base/command.ts'
import { isUnreachable, OtherVersion } from '../base/failure.ts'
import { reuseConnections } from '../base/socket-transport.ts'
import { userName } from '../base/user-key.ts'
import { openChanges } from '../results/job-changes.ts'
import type { Duty, Round } from './duty.ts'

type Reporter = Pick<Round, 'note' | 'failed' | 'succeeded'>

interface Runner {
  readonly duty: Duty
  jobs: ReadonlySet<string>
  /** Aborting it starts the next round. */
  alarm: AbortController
}

interface Loop extends Pick<Context, 'terminal'> {
  readonly reporter: Reporter
  readonly signal: AbortSignal
  /** Returns early when `until` or the loop's signal is aborted. */
  pause(ms: number, until?: AbortSignal): Promise<void>
}

/** The lists are read, because file notifications do not report what other login nodes write. */
const listPollMs = 1_000
/** The need for a duty seldom changes without its list, and reading it costs as much. */
const needPollMs = 10_000
/** Between two rounds of a duty, and between two long polls. */
const pauseMsMin = 25
/** The pause between two long polls doubles up to this while changes follow each other without a gap. */
const pollPauseMsMax = 200
const [pacedMsMin, pacedMsMax] = [250, 1_000]
/** A round lists all jobs of its duty, so with hundreds of them it serves several changes. */
const msPerJob = 0.5
const [retryMsMin, retryMsMax] = [1_000, 10_000]
/** Also keeps a due time within the range of a timer. */
const idleMsMax = 3_600_000
const outageMsMax = 7 * dayMs
const refusalsMax = 3
const contactSubject = 'contact with the daemon'

/** Returns when no duty is needed or `signal` is aborted. Throws if the daemon is lost, or has another version. */
export async function runDuties(
  context: Context,
  duties: readonly Duty[],
  { reporter, signal: outer }: { readonly reporter: Reporter; readonly signal?: AbortSignal },
): Promise<void> {
  const { terminal } = context
  const stop = new AbortController()
  const signal = outer ? AbortSignal.any([outer, stop.signal]) : stop.signal
  const runners = duties.map((duty): Runner => ({
    duty,
    jobs: new Set(),
    alarm: new AbortController(),
  }))
  context.client().awaitJob(signal)
  reuseConnections()
  let poll = new AbortController()
  signal.addEventListener('abort', () => {
    for (const one of [poll, ...runners.map(({ alarm }) => alarm)]) one.abort()
  })
  const pause = (ms: number, until = signal): Promise<void> =>
    terminal.sleep(ms, until).catch((error: unknown) => {
      if (!until.aborted) throw error
    })

  let needEpochMs = 0
  const readLists = (): void => {
    for (const runner of runners) {
      const jobs = new Set(runner.duty.jobs())
      const hasNew = [...jobs].some((job) => !runner.jobs.has(job))
      if (hasNew) poll.abort()
      if (!hasNew && jobs.size === runner.jobs.size) continue
      runner.alarm.abort()
      runner.jobs = jobs
      needEpochMs = 0
    }
    if (terminal.nowEpochMs() < needEpochMs) return
    needEpochMs = terminal.nowEpochMs() + needPollMs
    if (!duties.some((duty) => duty.isNeeded())) stop.abort()
  }

  const followLists = async (): Promise<void> => {
    while (!signal.aborted) {
      try {
        readLists()
        reporter.succeeded('reading the jobs')
      } catch (error) {
        // The state directory has been removed, and the lock with it.
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') throw error
        reporter.failed('reading the jobs', error)
      }
      await pause(listPollMs)
    }
  }

  const followDaemon = async (): Promise<void> => {
    const next = openChanges(context, userName(terminal))
    let [refusals, contactEpochMs] = [0, terminal.nowEpochMs()]
    for (let pauseMs = pauseMsMin; !signal.aborted;) {
      poll = new AbortController()
      const startedEpochMs = terminal.nowEpochMs()
      try {
        const all = new Set(runners.flatMap(({ jobs }) => [...jobs]))
        const changed = await next([...all], poll.signal)
        for (const { jobs, alarm } of runners) {
          if (changed ? changed.some((job) => jobs.has(job)) : jobs.size > 0) alarm.abort()
        }
        ;[refusals, contactEpochMs] = [0, terminal.nowEpochMs()]
        reporter.succeeded(contactSubject)
      } catch (error) {
        if (poll.signal.aborted) continue
        if (error instanceof OtherVersion) throw error
        // A new agent may have other credentials, and a remote site may count failed logins.
        const isLost = isUnreachable(error)
          ? context.client().remote !== undefined ||
            !existsSync(context.directory) ||
            terminal.nowEpochMs() - contactEpochMs > outageMsMax
          : ++refusals >= refusalsMax
        if (isLost) throw error
        reporter.failed(contactSubject, error)
        await pause(isUnreachable(error) ? retryMsMax : retryMsMin)
      }
      const isBusy = terminal.nowEpochMs() - startedEpochMs < pauseMs
      pauseMs = isBusy ? Math.min(pollPauseMsMax, 2 * pauseMs) : pauseMsMin
      await pause(pauseMs)
    }
  }

  const loop = { terminal, reporter, signal, pause }
  const parts = [followLists(), followDaemon(), ...runners.map((one) => runRounds(loop, one))]
  try {
    await Promise.all(parts)
  } finally {
    stop.abort()
    await Promise.allSettled(parts)
  }
}

async function runRounds(
  { terminal, reporter, signal, pause }: Loop,
  runner: Runner,
): Promise<void> {
  const { duty } = runner
  const { note, failed, succeeded } = reporter
  const round: Round = { note, failed, succeeded, signal, wake: () => runner.alarm.abort() }
  for (let retryMs = retryMsMin; !signal.aborted;) {
    runner.alarm = new AbortController()
    const startedEpochMs = terminal.nowEpochMs()
    let [dueMs, isPaced] = [retryMs, true]
    try {
      dueMs = await duty.round(round)
      ;[retryMs, isPaced] = [retryMsMin, duty.isPaced === true]
      reporter.succeeded(duty.name)
    } catch (error) {
      if (signal.aborted) return
      reporter.failed(duty.name, error)
      retryMs = Math.min(retryMsMax, 2 * retryMs)
    }
    const pacedMs = Math.max(pacedMsMin, 4 * (terminal.nowEpochMs() - startedEpochMs))
    const listMs = Math.min(pacedMsMin, Math.max(pauseMsMin, runner.jobs.size * msPerJob))
    const pauseMs = isPaced ? Math.min(pacedMsMax, pacedMs) : listMs
    await pause(pauseMs)
    if (dueMs > pauseMs) await pause(Math.min(idleMsMax, dueMs - pauseMs), runner.alarm.signal)
  }
}

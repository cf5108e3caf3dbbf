// Repeats the requests of a command while its daemon is unreachable, on every transport [GATE-4].
//
// Invariants: all requests of a command share one period of retries, which only a response starts
// again. A request that may have reached the daemon is repeated only if its route allows that.

import { existsSync } from 'node:fs'
import type { Call } from './exchange.ts'
import { CommandFailure, hasCode, isUnreachable, OtherVersion, unreachable } from './failure.ts'
import { printable } from './output.ts'
import type { SelectedSite } from './site-selection.ts'

/** What a transport has learned about one attempt. */
export interface Progress {
  /** The request may have reached the daemon. */
  isSent: boolean
  /** An ssh login has worked before, so a failed one may be temporary. */
  hasConnected: boolean
}

export interface Reconnection {
  /**
   * Declares that the command waits for a job that the daemon has accepted. From now on, requests
   * outlast an outage of the daemon or of the job's home. `stop` ends that.
   */
  awaitJob(stop?: AbortSignal): void
  isAwaitingJob(): boolean
  /**
   * Returns whether to poll again after `error`, with the limit of `awaitJob`. It serves a caller
   * that waits for a job but must not block.
   */
  tolerates(error: unknown): Promise<boolean>
  repeat<Result>(call: Call, attempt: (progress: Progress) => Promise<Result>): Promise<Result>
}

/** Long enough for an upgrade, a takeover or a reboot of the daemon's machine. */
const jobOutageMsMax = 30 * 60_000
/** For all other commands. They do not wait for a local daemon, which their user can start. */
const remoteOutageMsMax = 120_000
const pauseMsMin = 250
const pauseMsMax = 2_000
/** A failed ssh login may count against the account, so attempts are rare. */
const sshPauseMs = 15_000

/** The daemon is overloaded, or cannot reach the job's home or host. */
const temporaryCodes = ['busy', 'timeout', 'peer_down']

/** @param retries whether other commands wait for a remote site that does not respond */
export function openReconnection(
  { directory, terminal, remote, isLocal }: SelectedSite,
  retries: boolean,
): Reconnection {
  const site = remote?.site ?? 'the daemon'
  let job: { readonly stop: AbortSignal | undefined } | undefined
  let outage: { readonly sinceEpochMs: number; limitMs: number } | undefined

  const isAwaitingJob = (): boolean => job !== undefined && !job.stop?.aborted
  const limitMs = (): number =>
    isAwaitingJob() ? jobOutageMsMax : remote && retries ? remoteOutageMsMax : 0
  // The command may be showing a status line.
  const notify = (text: string): Promise<void> =>
    terminal.err.write(`${terminal.err.tty ? '\r\u001b[K' : ''}${text}\n`)

  const mayWait = async ({ message }: Error, withinMs: number): Promise<boolean> => {
    // The daemon of a deleted site never returns.
    if (withinMs === 0 || (isLocal && !existsSync(directory))) return false
    outage ??= { sinceEpochMs: terminal.nowEpochMs(), limitMs: 0 }
    if (terminal.nowEpochMs() - outage.sinceEpochMs >= withinMs) return false
    if (outage.limitMs >= withinMs) return true
    outage.limitMs = withinMs
    // Later sentences advise the user of a command that has failed.
    const [reason = ''] = printable(message).split('. ')
    await notify(`waiting up to ${withinMs / 60_000} minutes for ${site} (${reason})`)
    return true
  }

  const onResponse = async (): Promise<void> => {
    if (!outage) return
    outage = undefined
    await notify(`connected to ${site}`)
  }

  const isLost = (error: unknown, { hasConnected }: Progress): error is CommandFailure =>
    isUnreachable(error) || (hasConnected && hasCode(error, 'ssh'))

  const giveUp = (error: CommandFailure, isDown: boolean): CommandFailure => {
    const last = isDown && remote ? unreachable(`cannot reach ${site}: ${error.message}`) : error
    if (!isAwaitingJob()) return last
    const text = `${last.message}\nThe job is not affected; check it with 'gridnode status'.`
    return new CommandFailure(last.exitCode, last.code, text)
  }

  return {
    awaitJob: (stop) => void (job = { stop }),
    isAwaitingJob,
    tolerates: async (error) =>
      !(error instanceof OtherVersion) &&
      (isUnreachable(error) || isTemporary(error)) &&
      (await mayWait(error, jobOutageMsMax)),
    async repeat(call, attempt) {
      for (let failures = 0; ; failures++) {
        const progress = { isSent: false, hasConnected: false }
        try {
          const result = await attempt(progress)
          await onResponse()
          return result
        } catch (error) {
          call.signal?.throwIfAborted()
          const isDown = isLost(error, progress)
          if (!isDown && !(isAwaitingJob() && call.isRepeatable && isTemporary(error))) {
            if (!isTemporary(error)) await onResponse()
            throw error
          }
          if (!remote && !isAwaitingJob()) throw error
          if (progress.isSent && !call.isRepeatable) throw unknownOutcome(site)
          // The daemon may just have closed an idle connection.
          if (isDown && progress.isSent && failures === 0) continue
          const stops = [call.signal, isAwaitingJob() ? job?.stop : undefined]
          if (!(await mayWait(error, limitMs()))) throw giveUp(error, isDown)
          const pauseMs = hasCode(error, 'ssh')
            ? sshPauseMs
            : Math.min(pauseMsMax, pauseMsMin * 2 ** failures)
          const signal = AbortSignal.any(stops.filter((stop) => stop !== undefined))
          await terminal.sleep(pauseMs, signal).catch(() => undefined)
          call.signal?.throwIfAborted()
          if (signal.aborted) throw giveUp(error, isDown)
        }
      }
    },
  }
}

function isTemporary(error: unknown): error is CommandFailure {
  return temporaryCodes.some((code) => hasCode(error, code))
}

function unknownOutcome(site: string): CommandFailure {
  return unreachable(
    `the connection to ${site} was lost before it responded. The request may have taken effect; ` +
      'check that before you repeat the command.',
  )
}

// Retries data requests, and adapts to the limits of a server: it waits as `Retry-After` specifies,
// and reduces the number of concurrent requests to that origin [DATA-15].
//
// Invariants: an instance serves one submission, tranche or upload, so that the quota of one user
// never delays another. An attempt must not wait for another attempt of the same instance.

import { formatDuration } from '../../protocol/base/units.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { orAborted } from '../system/waiting.ts'
import { DataError } from './interface.ts'
import { RejectedTicket, ServerBusy } from './status.ts'

interface RetryPolicy {
  /** The delays between consecutive attempts that make no progress. */
  readonly delaysMs?: readonly number[]
  /** The longest total wait for a server's limit between two successful requests. */
  readonly waitMsMax?: number
  /** An attempt that fails after this time is not repeated, because a user is waiting. */
  readonly attemptMsMax?: number
  /** Called before a wait for a server's limit, and with 0 after it. */
  readonly onWait?: (origin: string, waitMs: number) => void
  readonly sleep?: (milliseconds: number, signal: AbortSignal) => Promise<void>
}

interface Operation {
  readonly origin: string
  readonly signal: AbortSignal
  /** Whether the attempt that has just failed made enough progress to reset the delays. */
  readonly hasProgressed?: () => boolean
  readonly onRetry?: () => void
}

export interface Retries {
  /** Repeats `attempt` after the error `unavailable`, and once after a `RejectedTicket`. */
  run<T>(operation: Operation, attempt: (isRejected: boolean) => Promise<T>): Promise<T>
}

/** Controls the attempts for one origin. */
interface Throttle {
  active: number
  activeMax: number
  isPaused: boolean
  /** Successes since `activeMax` last changed. */
  successes: number
  /** The number and total duration of the pauses since the last success. */
  pauses: number
  pausedMs: number
  /** How many of these pauses no limit explains. */
  outages: number
  readonly waiting: Set<() => void>
}

const defaultDelaysMs = [250, 1_000, 2_000, 4_000, 8_000, 15_000]
/** Many quotas are per hour. */
const defaultWaitMsMax = 61 * 60_000
/** Applies to the status 429 without `Retry-After`. */
const unannouncedWaitMsMax = 5 * 60_000
const pauseMsMin = 1_000
const backoffMsMax = 30_000
/** One more concurrent request is tried after this many successes of each current one. */
const successesPerIncrease = 8

/** The attempts of all instances, because a server limits the connections of an address. */
const running = new Set<{ readonly origin: string }>()

export function openRetries(policy: RetryPolicy = {}): Retries {
  const { delaysMs = defaultDelaysMs, attemptMsMax = Infinity, sleep = clock.sleep } = policy
  const throttles = new Map<string, Throttle>()
  return {
    async run(operation, attempt) {
      const { origin, signal } = operation
      const throttle = throttles.getOrInsertComputed(origin, newThrottle)
      let [failures, isRejected] = [0, false]
      for (;;) {
        await enter(throttle, signal)
        const current = { origin, startedMs: clock.monotonicMs() }
        running.add(current)
        let delayMs: number | undefined
        try {
          const result = await attempt(isRejected)
          countSuccess(throttle)
          return result
        } catch (error) {
          running.delete(current)
          signal.throwIfAborted()
          isRejected = error instanceof RejectedTicket && !isRejected
          if (isRejected) continue
          if (!(error instanceof DataError) || error.code !== 'unavailable') throw error
          if (operation.hasProgressed?.()) {
            failures = 0
            countSuccess(throttle)
          }
          if (error instanceof ServerBusy) await slowDown(policy, throttle, operation, error)
          else {
            delayMs = delaysMs[failures++]
            const isSlow = clock.monotonicMs() - current.startedMs > attemptMsMax
            if (delayMs === undefined || isSlow) throw error
          }
        } finally {
          running.delete(current)
          leave(throttle)
        }
        operation.onRetry?.()
        if (delayMs !== undefined) await sleep(entropy.jitter(delayMs), signal)
      }
    },
  }
}

/** Reduces the concurrency, and pauses the origin if that is not enough. */
async function slowDown(
  policy: RetryPolicy,
  throttle: Throttle,
  { origin, signal }: Operation,
  error: ServerBusy,
): Promise<void> {
  const others = throttle.active - 1
  throttle.activeMax = Math.max(1, Math.min(throttle.activeMax, others))
  throttle.successes = 0
  if (throttle.isPaused || (others > 0 && error.retryAfterMs === undefined)) return
  const isShared = [...running].some((one) => one.origin === origin)
  const limitMs = limitWaitMs(policy, throttle, error, isShared)
  const waitMs = limitMs ?? (policy.delaysMs ?? defaultDelaysMs)[throttle.outages++]
  if (waitMs === undefined) throw error
  throttle.pauses += 1
  throttle.pausedMs += waitMs
  throttle.isPaused = true
  const onWait = limitMs === undefined ? undefined : policy.onWait
  try {
    onWait?.(origin, waitMs)
    await (policy.sleep ?? clock.sleep)(
      error.retryAfterMs ? waitMs : entropy.jitter(waitMs),
      signal,
    )
  } finally {
    throttle.isPaused = false
    onWait?.(origin, 0)
  }
}

/**
 * Returns how long to wait for a limit, or undefined if the server may simply be down.
 *
 * @param isShared another attempt of this process has a connection to the server
 * @throws DataError if the wait would be too long
 */
function limitWaitMs(
  { waitMsMax = defaultWaitMsMax }: RetryPolicy,
  { pauses, pausedMs }: Throttle,
  { status, retryAfterMs, message }: ServerBusy,
  isShared: boolean,
): number | undefined {
  const isExplained = retryAfterMs !== undefined || isShared
  if (!isExplained && status !== 429) return undefined
  const backoffMs = Math.min(backoffMsMax, pauseMsMin * 2 ** pauses)
  const waitMs = Math.max(backoffMs, retryAfterMs ?? 0)
  const totalMsMax = isExplained ? waitMsMax : Math.min(waitMsMax, unannouncedWaitMsMax)
  if (pausedMs + waitMs <= totalMsMax) return waitMs
  const when = retryAfterMs ? `in ${formatDuration(Math.ceil(retryAfterMs / 1000))}` : 'later'
  throw new DataError('unavailable', `${message}; the server limits requests, try again ${when}`)
}

function newThrottle(): Throttle {
  const counts = { active: 0, successes: 0, pauses: 0, pausedMs: 0, outages: 0 }
  return { ...counts, activeMax: Infinity, isPaused: false, waiting: new Set() }
}

function countSuccess(throttle: Throttle): void {
  throttle.pauses = 0
  throttle.pausedMs = 0
  throttle.outages = 0
  if (++throttle.successes < successesPerIncrease * throttle.activeMax) return
  throttle.successes = 0
  throttle.activeMax += 1
}

async function enter(throttle: Throttle, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
  const { promise, resolve } = Promise.withResolvers<void>()
  throttle.waiting.add(resolve)
  admit(throttle)
  try {
    await orAborted(promise, signal)
  } catch (error) {
    if (!throttle.waiting.delete(resolve)) leave(throttle)
    throw error
  }
}

function leave(throttle: Throttle): void {
  throttle.active -= 1
  admit(throttle)
}

/** Starts waiting attempts in the order of their arrival. */
function admit(throttle: Throttle): void {
  for (const start of throttle.waiting) {
    if (throttle.isPaused || throttle.active >= throttle.activeMax) return
    throttle.waiting.delete(start)
    throttle.active += 1
    start()
  }
}

// Waits for a condition by polling it. Every wait has a deadline, and it ends early if the process
// that it depends on has exited. Tests import these functions from harness.ts.

import type { ChildProcess } from 'node:child_process'
import { show } from './assertions.ts'

export interface WaitOptions {
  readonly timeoutSeconds?: number
  readonly what?: string
  /** Returns why waiting longer is pointless, which ends the wait with an error. See `exitOf`. */
  readonly unless?: () => string | undefined
}

export const waitSeconds = Number(process.env['GRIDNODE_TEST_WAIT_SECONDS'] ?? 300)
/** Shorter waits are not reported, because most waits are short and a report writes a file. */
const longWaitMs = 1_000
const longWaits = new Set<{ readonly what: string }>()
let report: ((pending: readonly string[]) => void) | undefined

/** Calls `listener` with the descriptions of all long waits whenever one begins or ends. */
export function watchWaits(listener: (pending: readonly string[]) => void): void {
  report = listener
}

/** For `unless`: ends a wait when `child` has exited. */
export function exitOf(child: ChildProcess): () => string | undefined {
  return () => {
    const status = child.signalCode ?? child.exitCode
    if (status === null) return undefined
    return `${child.spawnargs.join(' ').slice(0, 200)} exited with ${status}`
  }
}

/**
 * Polls until the result is truthy, and returns it. An error thrown by `question` counts as "not
 * yet", and the last one is shown on timeout.
 */
export async function eventually<Answer>(
  question: () => Answer | PromiseLike<Answer>,
  options: WaitOptions = {},
): Promise<NonNullable<Answer>> {
  const wait = { what: options.what ?? question.toString().replaceAll(/\s+/g, ' ').slice(0, 200) }
  const changed = (): void => report?.([...new Set([...longWaits].map(({ what }) => what))])
  const timer = setTimeout(() => {
    longWaits.add(wait)
    changed()
  }, longWaitMs)
  try {
    return await poll(question, { ...options, ...wait })
  } finally {
    clearTimeout(timer)
    if (longWaits.delete(wait)) changed()
  }
}

async function poll<Answer>(
  question: () => Answer | PromiseLike<Answer>,
  { timeoutSeconds = waitSeconds, what, unless }: WaitOptions,
): Promise<NonNullable<Answer>> {
  const end = performance.now() + timeoutSeconds * 1_000
  const firstPauseMs = 5
  let pauseMs = firstPauseMs
  let last: unknown = 'no result before the deadline'
  for (;;) {
    // Read before the poll, because a process may fulfill the condition just before it exits.
    const pointless = unless?.()
    const askedMs = performance.now()
    try {
      const asked = Promise.resolve().then(question)
      const answer = await within(asked, Math.max(1, end - performance.now()), 'the poll')
      if (answer) return answer
      last = answer
    } catch (error) {
      // The deadline cuts the final poll short, which must not hide the previous result.
      if (performance.now() < end || pauseMs === firstPauseMs) last = error
    }
    if (pointless !== undefined || performance.now() >= end) {
      const message =
        pointless === undefined
          ? `not so within ${timeoutSeconds} s: ${what}`
          : `stopped waiting for ${what}: ${pointless}`
      throw Object.assign(new Error(message), { details: `last answer: ${show(last)}` })
    }
    // A poll that starts a program must not occupy a core that the awaited work needs.
    const tookMs = performance.now() - askedMs
    const restMs = Math.max(pauseMs, Math.min(1_000, 4 * tookMs))
    await new Promise((resolve) => setTimeout(resolve, restMs))
    pauseMs = Math.min(300, pauseMs * 2)
  }
}

export async function within<T>(
  promise: PromiseLike<T>,
  limitMs: number,
  what: string,
): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      reject(new Error(`${what} took longer than ${(limitMs / 1_000).toFixed(1)} s`))
    }, limitMs)
  })
  try {
    return await Promise.race([promise, late])
  } finally {
    clearTimeout(timer)
  }
}

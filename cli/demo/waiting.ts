// Waits for a condition or a promise, with a timeout and a description for the error message.

import { sleep } from '../base/terminal.ts'

const pollIntervalMs = 100

export interface Wait {
  readonly what: string
  readonly seconds: number
  readonly signal?: AbortSignal
}

/** Polls until the result is not undefined. @throws on timeout, or the signal's reason on abort */
export async function pollUntil<Result>(
  wait: Wait,
  poll: () => Result | undefined | Promise<Result | undefined>,
): Promise<Result> {
  const { seconds, signal } = wait
  const deadline = performance.now() + seconds * 1_000
  for (;;) {
    signal?.throwIfAborted()
    const result = await poll()
    if (result !== undefined) return result
    if (performance.now() > deadline) throw timeoutError(wait)
    await sleep(pollIntervalMs, signal)
  }
}

function timeoutError({ what, seconds }: Wait): Error {
  return new Error(`timed out after ${seconds} s waiting for ${what}`)
}

/** Waits for the promise. @throws on timeout, or the signal's reason on abort */
export async function withTimeout<Value>(wait: Wait, promise: Promise<Value>): Promise<Value> {
  const finished = new AbortController()
  const { seconds, signal } = wait
  const timeout = async (): Promise<never> => {
    const combined = signal ? AbortSignal.any([signal, finished.signal]) : finished.signal
    await sleep(seconds * 1_000, combined)
    throw timeoutError(wait)
  }
  try {
    return await Promise.race([promise, timeout()])
  } finally {
    finished.abort()
  }
}

// Stops waiting for a promise at a signal or after a timeout. The work itself continues.

import { clock } from './clock.ts'

/** Rejects as soon as `signal` fires. A later result of `promise` is discarded. */
export async function orAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  const over = Promise.withResolvers<never>()
  const onAbort = (): void => over.reject(signal.reason)
  if (signal.aborted) onAbort()
  else signal.addEventListener('abort', onAbort, { once: true })
  try {
    return await Promise.race([promise, over.promise])
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}

/** Resolves with undefined if `promise` has not settled after `milliseconds`. */
export function orTimeout<T>(promise: Promise<T>, milliseconds: number): Promise<T | undefined> {
  const late = Promise.withResolvers<undefined>()
  const timer = clock.after(milliseconds, () => late.resolve(undefined))
  return Promise.race([promise, late.promise]).finally(() => timer.stop())
}

// Retries an operation after a lost connection, with backoff and a limited number of attempts.

const waitsMs = [1_000, 2_000, 5_000, 10_000, 20_000, 30_000]
const triesMax = 25

interface RetryOptions {
  /** Whether the error is permanent, so that a retry is pointless. */
  isFinal(error: unknown): boolean
  /** Called after each failed attempt that will be retried. */
  lost(): void
  wait(milliseconds: number): Promise<void>
}

export async function withRetry<Result>(
  work: () => Promise<Result>,
  { isFinal, lost, wait }: RetryOptions,
): Promise<Result> {
  for (let tries = 1; ; tries++) {
    try {
      return await work()
    } catch (error) {
      if (isFinal(error) || tries === triesMax) throw error
      lost()
      await wait(waitsMs[Math.min(tries, waitsMs.length) - 1]!)
    }
  }
}

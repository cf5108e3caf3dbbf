// Goes on by itself with what a lost connection has stopped, for as long as somebody may wait for
// it.

const waitsMs = [1_000, 2_000, 5_000, 10_000, 20_000, 30_000]
const triesMax = 25

export interface Trying {
  /** Whether the error tells that trying again is of no use. */
  isFinal(error: unknown): boolean
  /** It does not answer now. */
  lost(): void
  wait(milliseconds: number): Promise<void>
}

export async function keepTrying<Result>(
  work: () => Promise<Result>,
  { isFinal, lost, wait }: Trying,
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

// The hunt for one planted bug: runs in a worker of its own, and the shortest of those that fail. A
// worker that turns in place is ended, and that is a find, too. What a run may take is processor
// time of this process, which only waits meanwhile: how busy the machine is does not count.

import { Worker } from 'node:worker_threads'
import type { Find } from './finds.ts'

/** What a worker says of each run; of one that failed after fewer lines than all before it, why. */
export interface Word {
  readonly find: Find
  readonly law?: string
  readonly lines?: number
}

const runMsMax = 60_000
const lookMs = 500

/**
 * @param simulator its file, with the bug
 * @param goal whether to stop at the first run that fails, or to try all for the shortest
 */
export function hunt(
  simulator: string,
  runs: readonly Find[],
  goal: 'first' | 'shortest' = 'shortest',
): Promise<Word | undefined> {
  const { promise, resolve, reject } = Promise.withResolvers<Word | undefined>()
  const thread = new Worker(simulator, { workerData: runs })
  let [at, begun] = [0, processorMs()]
  let best: Word | undefined
  const looking = setInterval(() => {
    if (processorMs() - begun <= runMsMax) return
    best ??= { find: runs[at]!, law: 'no end within a minute' }
    void thread.terminate()
  }, lookMs)
  thread.on('message', (word: Word) => {
    if (goal === 'first' && best) return
    if (word.law !== undefined) best = word
    if (goal === 'first' && best) void thread.terminate()
    at++
    begun = processorMs()
  })
  thread.on('error', reject)
  thread.on('exit', () => {
    clearInterval(looking)
    resolve(best)
  })
  return promise
}

function processorMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

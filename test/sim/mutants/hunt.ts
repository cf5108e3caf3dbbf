// Searches for the shortest run that detects one injected bug, in a separate worker. A worker that
// spins is terminated, which also counts as a detection. The limit is in CPU time of this process,
// which otherwise only waits, so the machine's load does not matter.

import { Worker } from 'node:worker_threads'
import type { Find } from './finds.ts'

/**
 * A worker's report on one run. It includes the cause if the run is the shortest failure so far.
 */
export interface Word {
  readonly find: Find
  readonly law?: string
  readonly lines?: number
}

const runMsMax = 60_000
const lookMs = 500

/**
 * @param simulator the path of the bundle with the bug
 * @param goal whether to stop at the first failing run, or to try all runs and keep the shortest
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

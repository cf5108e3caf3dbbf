// Draws the priorities and the schedulers of a run of the kind `queues`.

import type { QueueRules } from '../../protocol/rules/jobs/queue.ts'
import { seededRandom } from './random.ts'
import type { Size } from './site/batch-scheduler.ts'

/** Returns whether a stream of narrow jobs follows the faults. Only such runs have aging. */
export function hasStream(seed: number): boolean {
  return seed % 4 === 0
}

/** A scheduler that lets narrow tasks pass without limit would itself starve a wide one. */
export function queueSiteOf(
  seed: number,
  { at, cores }: { readonly at: number; readonly cores: number },
): Partial<Size> {
  const hasGpus = at !== 1 && seededRandom(seed, 'queue gpus').bernoulli(400)
  return {
    cores,
    memoryMib: cores * 2_048,
    ...(hasGpus && { gpus: cores / 2 }),
    ...(hasStream(seed) && { isStrict: true }),
  }
}

export function queueRulesOf(seed: number, fairPoints: number): QueueRules {
  // [QUEUE-13] A job is starving after five core-minutes, but age points never reach the next user's.
  const [agePoints, step] = hasStream(seed) ? [12_000, 100_000] : [0, 100]
  return {
    byDefault: 'normal',
    queues: [],
    owners: new Map(['ada', 'bob', 'cat'].map((user, at) => [user, at * step])),
    agePoints,
    fairPoints,
    fairHalfLifeSeconds: 3_600,
    urgent: 0,
    urgentSeconds: 600,
    offsetMinutes: 0,
  }
}

// Draws the jobs of the kind `queues`: single jobs of several widths and arrays, by three users.
// Some need a GPU.

import { microcredits } from '../../../protocol/base/units.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Profile } from '../profile.ts'
import { hasStream } from '../queue-settings.ts'
import { seededRandom } from '../random.ts'

/** Every site that is large enough can run these jobs, so that the checks know what fits. */
export function drawnQueueJob(
  { queues, seed, sites }: Profile,
  index: number,
): Partial<JobDocument> {
  if (!queues) return {}
  const random = seededRandom(seed, `queue job ${index}`)
  const tasks = random.bernoulli(750) ? 1 : random.between(3, 12)
  return {
    user: random.pick(['ada', 'ada', 'bob', 'cat']),
    tasks: tasks > 1 ? `1-${tasks}` : '0',
    array: Number(tasks > 1),
    tasks_at_once: 0,
    cores: tasks > 1 ? 1 : random.pick([1, 1, 2, 4]),
    walltime_seconds: random.pick([60, 600]),
    policy: 'cheapest',
    requirements: '',
    place: 'anywhere',
    budget: microcredits(1_000_000_000n),
    // A job that expired would escape the check for starvation.
    start_within_seconds: hasStream(seed) ? 1_200 : 900,
    ...(sites.some(({ size }) => size.gpus) && random.bernoulli(350) && { gpus: 1 }),
  }
}

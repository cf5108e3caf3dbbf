// Draws the jobs of the kind `copies`: single jobs and small arrays that every site can run.

import { microcredits } from '../../../protocol/base/units.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Profile } from '../profile.ts'
import { seededRandom } from '../random.ts'

export function drawnRacingJob({ races, seed }: Profile, index: number): Partial<JobDocument> {
  if (!races) return {}
  const random = seededRandom(seed, `racing job ${index}`)
  const tasks = random.pick([1, 1, 1, 1, 2, 4])
  return {
    tasks: tasks > 1 ? `1-${tasks}` : '0',
    array: Number(tasks > 1),
    tasks_at_once: 0,
    cores: random.pick([1, 1, 2]),
    walltime_seconds: 60,
    policy: random.pick(['soonest', 'balanced']),
    requirements: '',
    place: random.bernoulli(750) ? 'anywhere' : 'remote',
    // The small budget covers one placement of each task, but rarely three.
    budget: microcredits(random.pick([100_000n * BigInt(tasks), 1_000_000_000n])),
    start_within_seconds: 900,
    ...(random.bernoulli(500) && { rerun: 0 }),
  }
}

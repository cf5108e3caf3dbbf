// Profiles and jobs for the kind `defects`, in which one site or one of its nodes fails tasks.

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Profile } from '../profile.ts'
import { seededRandom } from '../random.ts'
import { faultyName, type Defect } from '../site/defects.ts'

const nodes = 4

/** Tasks fail only by a defect or by their job's name, and none is lost or requeued. */
export function withDefects(profile: Profile): Profile {
  const random = seededRandom(profile.seed, 'defects')
  const broken = random.int(profile.sites.length)
  const defect: Defect = {
    kind: random.pick(['setup', 'command', 'command']),
    ...(random.bernoulli(500) && { node: 'n1' }),
    ...(random.bernoulli(250) && { afterStarts: random.between(1, 20) }),
  }
  const durationMs = random.pick([1_500, 15_000])
  return {
    ...profile,
    minutes: 2,
    verbs: 0,
    tasksMax: 40,
    leaseSeconds: 300,
    outcome: { durationMs, exitCode: 0, missing: [], lostAfterMs: undefined },
    sites: profile.sites.map((site, at) => ({
      ...site,
      size: { ...site.size, cores: 2 * nodes, memoryMib: 16_384 },
      cluster: {
        ...((defect.node !== undefined || random.bernoulli(500)) && { nodes }),
        ...(at === broken && { defect }),
      },
    })),
  }
}

export function drawnDefectJob({ sites, seed }: Profile, index: number): Partial<JobDocument> {
  if (!sites[0]!.cluster) return {}
  const random = seededRandom(seed, `defect job ${index}`)
  return {
    cores: 1,
    ...(random.bernoulli(250) && { name: faultyName }),
    ...(random.bernoulli(250) && { rerun: 0 }),
  }
}

// Simulates users, who sign jobs of many kinds, resubmit them until they get a response, and cancel
// some of them.

import { toHex } from '../../../protocol/base/crypto.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import {
  readJob,
  signJob,
  userSignerName,
  type JobDocument,
  type SignedJob,
} from '../../../protocol/rules/jobs/job.ts'
import type { Profile } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import { keyFor, must } from '../site/identity.ts'
import { drawnOwner } from './allowance-draws.ts'
import { paidFrom } from './authorities.ts'
import { drawnDefectJob } from './defective-hosts.ts'
import { drawnPlatform } from './platforms.ts'
import { drawnQueueJob } from './queue-workload.ts'
import { drawnRacingJob } from './racing-jobs.ts'
import { drawnData } from './sources.ts'
import { drawnToken, tokens } from './tokens.ts'

const user = 'ada'

export function jobWith(change: Partial<JobDocument>): SignedJob {
  const key = tokens.find((token) => token.key === change.key)?.pair ?? keyFor(user, 'user')
  const document: JobDocument = {
    name: 'words',
    user,
    key: toHex(key.publicKey),
    nonce: '00'.repeat(16),
    script: '#!/bin/sh\nsort words.txt > out.txt\n',
    args: [],
    environment: [],
    tasks: '0',
    array: 0,
    tasks_at_once: 0,
    cores: 1,
    memory_mib: 256,
    walltime_seconds: 60,
    inputs: 'ab'.repeat(32),
    inputs_bytes: 1_000,
    outputs: ['out.txt'],
    requirements: '',
    policy: 'cheapest',
    budget: microcredits(1_000_000_000n),
    place: 'anywhere',
    sites: [],
    start_within_seconds: 900,
    ...change,
  }
  const { note } = signJob(document, { name: userSignerName(document.user), key })
  return must(readJob(note))
}

/** Returns job `index` of a seed. */
export function drawJob(profile: Profile, index: number): SignedJob {
  const random = seededRandom(profile.seed, `job ${index}`)
  const nonce = Array.from({ length: 32 }, () => '0123456789abcdef'[random.int(16)]).join('')
  const count = random.bernoulli(400) ? 1 : random.between(2, Math.max(2, profile.tasksMax))
  const array = count > 1 ? 1 : 0
  return jobWith({
    name: `job-${index}`,
    nonce,
    tasks: count > 1 ? `1-${count}` : '0',
    array,
    tasks_at_once: array === 1 && random.bernoulli(200) ? random.between(1, count) : 0,
    cores: random.pick([1, 1, 1, 2, 4]),
    memory_mib: random.pick([64, 256, 1_024]),
    walltime_seconds: random.pick([20, 60, 60, 600]),
    policy: random.pick(['cheapest', 'soonest', 'soonest', 'balanced']),
    start_within_seconds: random.pick([60, 300, 900]),
    ...oddity(random),
    // [RUN-14] If it is interruptible, such a job names checkpoint files.
    ...(profile.interruptiblePermille && !profile.rentals && index % 2 === 1 && { inherits: 1 }),
    ...paidFrom(profile, index),
    ...drawnOwner(profile, index),
    ...drawnData(profile, index),
    ...drawnPlatform(profile, index),
    ...drawnDefectJob(profile, index),
    ...drawnQueueJob(profile, index),
    ...drawnRacingJob(profile, index),
    ...drawnToken(profile, index, { ...paidFrom(profile, index), ...drawnOwner(profile, index) }),
  })
}

/** Returns the parent of a site's shared tokens. It stays open because no site can run it. */
export function parentJob(site: string): SignedJob {
  return jobWith({ name: `parent at ${site}`, cores: 1_000, start_within_seconds: 300 })
}

/**
 * Includes jobs that no site can run, that have a small budget, or that must run at home or
 * remotely.
 */
function oddity(random: Random): Partial<JobDocument> {
  switch (random.int(10)) {
    case 0:
      return { cores: 1_000 }
    case 1:
      return { requirements: 'cores_total > 100000' }
    case 2:
      return { budget: microcredits(BigInt(random.int(3)) * 1_000n) }
    case 3:
      return { budget: microcredits(BigInt(random.between(10_000, 200_000))) }
    case 4:
      return { place: 'home' }
    case 5:
    case 6:
    case 7:
      return { place: 'remote' }
    default:
      return {}
  }
}

// [PROXY-12] Chooses the user of the self-test, and the options with which the site accepts its jobs.
//
// Invariant: without the administrator's choice, it is a user who has consented to overflow.

import { clock } from '../../../system/clock.ts'
import { isOptedIn, readEnrolled, readOwner } from '../../service/opt-in.ts'
import type { QueuedJob } from '../../service/slurm.ts'
import { overflowPaths, type OverflowSettings } from '../../settings.ts'
import { isOverflowPartition } from '../../slurm-job.ts'

export interface Tester {
  readonly user: string | number
  readonly options: readonly string[]
}

export interface Testers {
  /** Notes a job that waits for the test. */
  offer(job: QueuedJob): void
  /** Returns a tester whose pause has ended, and begins the next pause. */
  take(): Promise<Tester | undefined>
  endPauses(): void
}

const usersMax = 1_024
const [pauseMsMin, pauseMsMax] = [300_000, 86_400_000]
const consentMs = 30_000

export function openTesters(settings: OverflowSettings): Testers {
  const { partition, testUser, testOptions = [] } = settings
  const waiting = new Map<number, QueuedJob>()
  const pauses = new Map<Tester['user'], { readonly untilMs: number; readonly ms: number }>()
  let consentDueMs = 0
  const isPaused = (user: Tester['user']): boolean =>
    (pauses.get(user)?.untilMs ?? 0) > clock.monotonicMs()
  const isNamed = (job: QueuedJob): boolean => job.partitions.includes(partition)

  async function borrow(): Promise<Tester | undefined> {
    const jobs = [...waiting.values()].filter(({ uid }) => !isPaused(uid))
    waiting.clear()
    let job = jobs.find(isNamed)
    if (!job && jobs.length > 0 && clock.monotonicMs() >= consentDueMs) {
      job = await firstOptedIn(jobs)
      consentDueMs = clock.monotonicMs() + consentMs
    }
    if (!job) return undefined
    const homes = job.partitions.filter((name) => !isOverflowPartition(name, partition))
    const options = Object.entries({ account: job.account, qos: job.qos, partition: homes.join() })
      .filter(([, value]) => value !== '')
      .map(([name, value]) => `--${name}=${value}`)
    return { user: job.uid, options: [...options, ...testOptions] }
  }

  return {
    offer(job) {
      if (job.uid === 0 || waiting.size >= usersMax) return
      if (isNamed(job) || !waiting.has(job.uid)) waiting.set(job.uid, job)
    },
    async take() {
      const tester = testUser ? { user: testUser, options: testOptions } : await borrow()
      if (!tester || isPaused(tester.user)) return undefined
      const ms = Math.min(pauseMsMax, 2 * (pauses.get(tester.user)?.ms ?? 0) || pauseMsMin)
      if (pauses.size >= usersMax) pauses.clear()
      pauses.set(tester.user, { ms, untilMs: clock.monotonicMs() + ms })
      return tester
    },
    endPauses: () => pauses.clear(),
  }
}

async function firstOptedIn(jobs: readonly QueuedJob[]): Promise<QueuedJob | undefined> {
  const enrolled = readEnrolled(overflowPaths.state)
  for (const job of jobs) {
    const owner = await readOwner(job.uid)
    if (owner && isOptedIn(owner, job.account, enrolled)) return job
  }
  return undefined
}

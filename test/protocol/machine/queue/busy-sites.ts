// Submits jobs and acts as the hosts' schedulers, for the tests of the home's queue.

import { formatRanges, rangesValues } from '../../../../protocol/base/ranges.ts'
import type { ObservedTask } from '../../../../protocol/machine/model/events.ts'
import type { HostTranche } from '../../../../protocol/machine/model/host-records.ts'
import type { Self } from '../../../../protocol/machine/model/tables.ts'
import type { SignedJob } from '../../../../protocol/rules/jobs/job.ts'
import type { QueueRules } from '../../../../protocol/rules/jobs/queue.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  carry,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  submitJob,
  tell,
  view,
  type Site,
  type World,
} from '../pair.ts'

export const rules: QueueRules = {
  byDefault: 'normal',
  queues: [],
  owners: new Map(),
  agePoints: 0,
  fairPoints: 10_000,
  fairHalfLifeSeconds: 3_600,
  urgent: 0,
  urgentSeconds: 60,
  offsetMinutes: 0,
}
export const fair: Partial<Self> = { queues: rules, jobsOpenMax: 1_000 }

let nonces = 0
export const away = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({
    name: `job-${++nonces}`,
    nonce: String(nonces).padStart(32, '0'),
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    walltime_seconds: 600,
    start_within_seconds: 86_400,
    ...change,
  })

export function submitted(world: World, home: Site, change: Parameters<typeof jobWith>[0] = {}) {
  const job = away(change)
  submitJob(world, home, job)
  return job
}

export const jobOf = (home: Site, { id }: SignedJob) => view(home).get('jobs', id)!
export const placements = (home: Site, { id }: SignedJob): string[] =>
  homeTranches(home)
    .filter(({ job }) => job === id)
    .map(({ host, tasks }) => `${host} ${formatRanges(tasks)}`)

export function setFree(
  world: World,
  host: Site,
  coresFree: number,
  change: Parameters<typeof capacity>[0] = {},
): void {
  dispatch(world, host, { kind: 'capacityObserved', capacity: capacity({ coresFree, ...change }) })
  pass(world, 1_000)
  const notes = [view(host).get('offers', host.name)!.note]
  for (const site of world.sites.values()) tell(world, host, site, { kind: 'offers', notes })
  carry(world)
  pass(world, 1_000)
}

export function observe(
  world: World,
  host: Site,
  tranche: HostTranche,
  status: ObservedTask['status'],
) {
  const tasks = [...rangesValues(tranche.tasks)].map((task) => ({
    tranche: tranche.id,
    task,
    status,
  }))
  dispatch(world, host, { kind: 'tasksObserved', tasks })
  carry(world)
}

/** Submits the host's new tranches to its scheduler, and returns them. */
export function submitAll(world: World, host: Site): HostTranche[] {
  const staging = hostTranches(host).filter(({ phase }) => phase === 'staging')
  for (const { id } of staging) {
    dispatch(world, host, { kind: 'trancheStaged', tranche: id })
    dispatch(world, host, { kind: 'trancheSubmitted', tranche: id, localId: '1' })
  }
  carry(world)
  return staging
}

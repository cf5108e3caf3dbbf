// Finds the records and the lines of slurm.conf that 0.6.0 would misread. It changes nothing.

import type { HostTranche } from '../../protocol/machine/model/host-records.ts'
import { asksForLookups } from '../../protocol/rules/jobs/data/lookups.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { readSettings } from '../overflow/settings.ts'
import { proxyNodeOf } from '../overflow/setup/layout.ts'
import { readSlurmConf } from '../overflow/setup/slurm-conf.ts'
import type { Store } from '../store/level.ts'
import { messageOf } from '../system/failure.ts'
import type { Found } from './findings.ts'
import { find, resident } from './records.ts'

/** [ADMIT-17] On shared nodes, 0.6.0 would lose a job's request for whole nodes. */
export function inspectOverflow(settingsFile: string): Found[] {
  try {
    const settings = readSettings(settingsFile)
    const node = settings && proxyNodeOf(settings, readSlurmConf(settings.slurmConf))
    return settings && node?.isShared ? [['overflow', settings.slurmConf]] : []
  } catch (error) {
    return [['overflow', `cannot check the lines: ${messageOf(error)}`]]
  }
}

export async function* inspectRecords(store: Store): AsyncIterable<Found> {
  yield* inspectHome(store)
  yield* inspectHost(store)
}

/** [HOST-6] 0.6.0 would accept the results of a spoiled run. */
async function* inspectHome(store: Store): AsyncIterable<Found> {
  for await (const [, { job, state, report }] of resident(store, 'homeTasks')) {
    if (state !== 'returning' || report?.spoiled === undefined) continue
    const { user } = (await find(store, 'jobs', job))!
    yield ['in_progress', `repetition of a run of ${job} of ${user}`]
  }
}

async function* inspectHost(store: Store): AsyncIterable<Found> {
  // 0.6.0 would put this field into the meter of its claim.
  const spoiled = new Set<string>()
  for await (const [, task] of resident(store, 'hostTasks'))
    if (task.spoiled) spoiled.add(task.tranche)
  for await (const [id, tranche] of resident(store, 'hostTranches')) {
    const { contract, home, phase } = tranche
    if (phase === 'settled' || phase === 'claimed') continue
    const known = await find(store, 'hostJobs', contract)
    const name = `${known?.job ?? id} of ${home}`
    // 0.6.0 would combine its own command and variables with the scripts of this version.
    if (phase === 'staging' || phase === 'submitting') yield ['in_progress', `staging of ${name}`]
    if (spoiled.has(id)) yield ['guest_jobs', `${name} (a run that does not count)`]
    if (known && losesRecord(tranche, known.document)) yield ['file_checks', name]
  }
}

/** [MISS-1] 0.6.0 takes a record with a new kind of lookup for incomplete, and nearly every record has one. */
function losesRecord({ phase, isUnrecorded, asOwner }: HostTranche, job: JobDocument): boolean {
  if (asOwner?.in_place || !asksForLookups(job)) return false
  // 0.6.0 will stage it with its own recorder, even if that obstructs it.
  return phase === 'waiting' ? isUnrecorded === true : !isUnrecorded
}

// Fills a site with as many jobs and tasks as a busy site stores, in seconds. It submits a few real
// jobs, and copies them repeatedly in the database while the daemon is down.

import { join } from 'node:path'
import { openStore } from '../../../node/store/level.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import { submit, type User } from '../../e2e/jobs.ts'
import type { Site } from '../../e2e/site.ts'

const script = '#!/bin/sh\ntrue\n'
const kinds = ['done', 'done', 'done', 'done', 'failed', 'cancelled', 'expired'] as const
const writesAtOnce = 20_000

/**
 * Returns the job with `tasks` tasks, of which one in 200 has failed and the last tenth is held.
 */
export async function fillSite(
  site: Site,
  {
    jobs,
    tasks,
    user,
  }: {
    readonly jobs: number
    readonly tasks: number
    readonly user: User
  },
): Promise<string> {
  const held = { user, script, options: { hold: true } }
  const [one, large] = [
    await submit(site, held),
    await submit(site, { ...held, tasks: `0-${tasks - 1}` }),
  ]
  await site.stop()
  const store = await openStore(join(site.directory, 'db'))
  const job = (await store.get('jobs', one)) as Job
  const note = (await store.get('jobNotes', one)) as CoreTables['jobNotes']
  const writes: Write[] = []
  const ended = (of: Pick<Job, 'id' | 'submittedEpochMs'>, task: number, fails: boolean): Write => {
    const [started, took] = [of.submittedEpochMs, 60_000 + (task % 977)]
    const record: HomeTask = {
      job: of.id,
      task,
      tranche: '' as never,
      contract: '' as never,
      host: site.name as never,
      attempts: 1,
      state: fails ? 'failed' : 'done',
      detail: fails ? 'exit code 1' : '',
      tries: 0,
      report: {
        task,
        state: 'ended',
        exit_code: fails ? 1 : 0,
        started_ms: started,
        ended_ms: started + took,
        cpu_ms: took - 500,
        memory_kib: 65_536 + (task % 4_099),
      } as never,
    }
    return { table: 'homeTasks', key: taskKey(of.id, task), value: record }
  }
  for (let at = 0; at < jobs; at++) {
    const id = (at * 7_919 + 1).toString(16).padStart(12, '0') as Job['id']
    const how = kinds[at % kinds.length]!
    const copy: Job = {
      ...job,
      id,
      name: `sweep-${at % 89}`,
      parked: [],
      spent: BigInt(at % 1_009) as never,
      submittedEpochMs: job.submittedEpochMs - 60_000 * (at + 1),
      note: 'all tasks are over',
      done: Number(how === 'done'),
      failed: Number(how === 'failed'),
      cancelled: Number(how === 'cancelled' || how === 'expired'),
      state: { kind: 'ended', how, epochMs: job.submittedEpochMs - 60_000 * at },
    }
    writes.push({ table: 'jobs', key: id, value: copy })
    writes.push({ table: 'jobNotes', key: id, value: note })
    if (how === 'done' || how === 'failed') writes.push(ended(copy, 0, how === 'failed'))
  }
  const wide = (await store.get('jobs', large)) as Job
  const [over, isBad] = [Math.floor(tasks * 0.9), (task: number): boolean => task % 200 === 7]
  const failed = Array.from({ length: over }, (_, task) => task).filter(isBad).length
  writes.push({
    table: 'jobs',
    key: large,
    value: {
      ...wide,
      parked: [[over, tasks - 1]],
      failed,
      done: over - failed,
    } satisfies Job,
  })
  for (let task = 0; task < over; task++) writes.push(ended(wide, task, isBad(task)))
  while (writes.length > 0) await store.commit(writes.splice(-writesAtOnce))
  await store.close()
  await site.start()
  return large
}

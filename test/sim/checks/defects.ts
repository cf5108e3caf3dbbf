// Checks that each failure is attributed to the job, the node or the site, in runs with defective
// hosts.

import type { JobId } from '../../../protocol/base/ids.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { currentFaults } from '../../../protocol/machine/host/failures/local-faults.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Started } from '../site/batch-scheduler.ts'
import { faultyName } from '../site/defects.ts'
import type { World } from '../world-state.ts'
import { requireThat } from './oracle.ts'

/** Returns the runs of a job at all sites. */
export function runsOf({ machines }: World, job: JobId): (Started & { readonly site: string })[] {
  return machines.flatMap(({ scheduler, jobOfTranche, identity: { site } }) =>
    (scheduler.history ?? [])
      .filter(({ submission }) => jobOfTranche.get(submission.tag) === job)
      .map((run) => ({ ...run, site })),
  )
}

/** Assumes that no task is lost or requeued, so that only failures cause further runs. */
export function checkDefects(world: World): void {
  const isHealthy = (site: string, node?: string): boolean => {
    const { defect } = world.machines.find((one) => one.identity.site === site)!.profile.cluster!
    return !defect || (node !== undefined && (defect.node ?? node) !== node)
  }
  for (const [id, { signed, site: home }] of world.jobs) {
    const { name, rerun } = signed.document
    const commands = runsOf(world, id).filter(({ failure }) => failure !== 'setup')
    const byTask = Map.groupBy(commands, ({ task }) => task)
    const most = Math.max(0, ...[...byTask.values()].map((runs) => runs.length))
    requireThat(most <= (rerun === 0 ? 1 : 4), 'FAIL-4', () => `a task of ${id} ran ${most} times`)
    const machine = world.machines.find(({ identity }) => identity.site === home)!
    // The number of probes is volatile.
    const probesMax = world.profile.faults.crashEveryMs > 0 ? Infinity : 2
    requireThat(
      name !== faultyName || commands.length <= byTask.size + probesMax,
      'FAIL-5',
      () => `${id} fails everywhere, and its ${byTask.size} tasks ran ${commands.length} times`,
    )
    const job = draft<CoreTables>(machine.process!.loop.tables).get('jobs', id)
    for (const { site, node, isSetup } of job?.failsAt ?? []) {
      requireThat(
        !isHealthy(site, node) && (name !== faultyName || isSetup === true),
        'FAIL-3',
        () => `${id} blames ${node ?? 'all nodes'} of ${site}`,
      )
    }
  }
  for (const { identity, process } of world.machines) {
    const view = draft<CoreTables>(process!.loop.tables)
    for (const [host, { failures }] of view.entries('startRecords')) {
      const { findings = [], suspensions = 0 } = failures ?? {}
      const isJust = findings.length === 0 || !isHealthy(host)
      requireThat(isJust, 'FAIL-7', () => `${identity.site} blames ${host}`)
      const isShared = suspensions === 0 || findings.length > 1
      requireThat(isShared, 'FAIL-7', () => `one user has suspended ${host}`)
    }
    for (const { node } of currentFaults({ view, now: 0 })) {
      const isJust = !isHealthy(identity.site, node === '' ? undefined : node)
      requireThat(isJust, 'FAIL-11', () => `${identity.site} blames its node '${node}'`)
    }
    for (const [key, { report, host }] of view.entries('homeTasks')) {
      const isFree = !report?.setup_failed || (report.core_s === 0 && report.started_ms === 0)
      requireThat(isFree, 'FAIL-10', () => `${host} reports usage for ${key}, which did not start`)
    }
  }
}

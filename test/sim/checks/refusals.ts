// [TRANCHE-10] Checks that the refusals of other sites end no task that its home could have run.

import type { World } from '../world-state.ts'
import { requireThat } from './oracle.ts'
import { wholeView } from './whole-view.ts'

export function checkRefusals(world: World): void {
  for (const home of world.machines.filter(({ process, isGone }) => process && !isGone)) {
    const view = wholeView(home)
    const { site } = home.identity
    const { cores, memoryMib, walltimeSecondsMax } = home.profile.size
    for (const [key, { job: id, host, state, detail }] of view.entries('homeTasks')) {
      if (state !== 'failed' || host === site || !detail.includes('did not start')) continue
      const { refusedBy = [], rental } = view.get('jobs', id)!
      const { changed, avoid = [] } = view.get('jobOrders', id) ?? {}
      const job = { ...world.jobs.get(id)!.signed.document, ...changed }
      const isAllowed = job.place !== 'remote' && job.sites.length + avoid.length === 0 && !rental
      const fits =
        job.cores <= cores &&
        job.memory_mib <= memoryMib &&
        job.walltime_seconds <= walltimeSecondsMax &&
        job.requirements === '' &&
        (job.gpus ?? job.data) === undefined
      const hasRefused = refusedBy.some((one) => one.site === site)
      requireThat(!isAllowed || !fits || hasRefused, 'TRANCHE-10', () => `${key} ${detail}`)
    }
  }
}

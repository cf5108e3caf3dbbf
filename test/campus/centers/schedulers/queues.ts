// Occupies the cores and the queue of a center with jobs of bob, whichever scheduler it has.

import { eventually } from '../../../harness.ts'
import type { CampusSite } from '../../campus.ts'
import { lsf } from './lsf.ts'
import { pbs } from './pbs.ts'
import type { CenterScheduler, IdleJob } from './scheduler.ts'
import { slurm } from './slurm.ts'

/** All jobs fit at once, so that no outcome depends on which of them gets a core first. */
export const centerCores = 64
const longJobCores = 8

export function schedulerOf({ scheduler }: CampusSite): CenterScheduler {
  return scheduler === 'pbs' ? pbs : scheduler === 'lsf' ? lsf : slurm
}

/** Occupies the cores beside the long job, and returns the function that frees them. */
export async function fill(
  site: CampusSite,
  { freeCores, minutes }: { readonly freeCores: number; readonly minutes: number },
): Promise<() => Promise<void>> {
  const cores = centerCores - longJobCores - freeCores
  const id = await start(site, { name: 'filler', cores, minutes })
  return async () => {
    await site.user('bob').run(`${schedulerOf(site).cancel} ${id}`)
  }
}

/** A longer dependent job would delay the start that Slurm predicts, and so the host's bids [BID-16]. */
export async function queueBlockedJobs(site: CampusSite): Promise<void> {
  const after = await submit(site, { name: 'held', minutes: 60, isHeld: true })
  await submit(site, { name: 'dependent', minutes: 1, after })
}

/** The wide job needs all cores, so until it starts, the free ones are a hole for backfill. */
export async function queueWideJob(site: CampusSite): Promise<void> {
  await start(site, { name: 'long', cores: longJobCores, minutes: 1_200 })
  const after = await submit(site, { name: 'wide', cores: centerCores, minutes: 60 })
  await submit(site, { name: 'after-wide', minutes: 60, after })
}

/** Slurm's controller learns of a new association with a delay. */
async function submit(site: CampusSite, job: IdleJob): Promise<string> {
  const scheduler = schedulerOf(site)
  const resume = job.after === undefined ? undefined : await scheduler.pause?.(site)
  const id = await eventually(() => site.user('bob').run(scheduler.submitIdle(job)))
  await resume?.()
  return id.trim()
}

async function start(site: CampusSite, job: IdleJob): Promise<string> {
  const id = await submit(site, job)
  await eventually(() => site.user('bob').run(schedulerOf(site).ifRunning(id)), {
    what: `${job.name} runs at ${site.id}`,
  })
  return id
}

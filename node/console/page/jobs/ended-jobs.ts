// Shows a browser notification when a watched job ends, even while the page is hidden.
//
// Invariant: only one tab polls, and a job is removed from the watch list before its notification
// is shown, so no notification appears twice.

import type { ChangedJobs } from '../../../../protocol/api/console.ts'
import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import { onJobChanges } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { call, Refused } from '../shared/session.ts'
import { isConcerned } from '../shared/while-visible.ts'
import { endNotification } from './task-text.ts'
import { setJobWatched, watchedJobs } from './watched-jobs.ts'

/** A hidden page receives no change events, so it polls. */
const pollIntervalMs = 15_000

let isWatching = false

/** Watches jobs until the watch list is empty. */
export async function notifyEndedJobs(): Promise<void> {
  if (isWatching) return
  isWatching = true
  try {
    await navigator.locks.request(
      `gridnode ends ${new URL('.', location.href).pathname}`,
      async () => {
        for (let changed: ChangedJobs | undefined; watchedJobs().length > 0;) {
          const concerned = watchedJobs().filter((job) => isConcerned(`v1/jobs/${job}`, changed))
          for (const job of concerned) await checkJob(job)
          changed = await nextChanges()
        }
      },
    )
  } finally {
    isWatching = false
  }
}

async function checkJob(id: string): Promise<void> {
  try {
    const job = await call('GET /v1/jobs/:id', { id, query: { tasks: 0 } })
    if (job.endedEpochMs === undefined) return
    setJobWatched(id, false)
    show(job)
  } catch (error) {
    // The job was purged, or now belongs to another user.
    if (error instanceof Refused && error.code === 'not_found') setJobWatched(id, false)
  }
}

function show(job: JobSummary): void {
  const { title, body } = endNotification(job)
  const message = new Notification(title, { body, tag: job.job })
  message.addEventListener('click', () => {
    focus()
    location.hash = linkTo(`jobs/${job.job}`)
  })
}

/** Waits for changes and returns the changed jobs, or undefined if any job may have changed. */
function nextChanges(): Promise<ChangedJobs | undefined> {
  return new Promise((resolve) => {
    const go = (changed?: ChangedJobs): void => {
      clearTimeout(timer)
      stop()
      resolve(changed)
    }
    const timer = setTimeout(go, pollIntervalMs)
    const stop = onJobChanges(go)
  })
}

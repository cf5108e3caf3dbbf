// Tells a person by a message of the browser that a job has ended, also while the page is not seen:
// that is what the message is for.
//
// Invariant: one page of a browser looks, and a wish is gone before its message comes. So nobody is
// told twice.

import type { ChangedJobs } from '../../../http/api/console.ts'
import type { JobDetail, JobSummary } from '../../../http/api/jobs.ts'
import { onNews } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { ask, Refused } from '../shared/session.ts'
import { isConcerned } from '../shared/while-visible.ts'
import { endWords } from './task-text.ts'
import { constraintEnd, wishedEnds } from './watched-jobs.ts'

/** A page that is not seen gets no news. */
const lookMs = 15_000

let isLooking = false

/** Until no wish is left. */
export async function tellEnds(): Promise<void> {
  if (isLooking) return
  isLooking = true
  try {
    await navigator.locks.request(
      `gridnode ends ${new URL('.', location.href).pathname}`,
      async () => {
        for (let changed: ChangedJobs | undefined; wishedEnds().length > 0;) {
          const concerned = wishedEnds().filter((job) => isConcerned(`v1/jobs/${job}`, changed))
          for (const job of concerned) await look(job)
          changed = await news()
        }
      },
    )
  } finally {
    isLooking = false
  }
}

async function look(id: string): Promise<void> {
  try {
    const job = await ask<JobDetail>(`v1/jobs/${id}?tasks=0`)
    if (job.endedEpochMs === undefined) return
    constraintEnd(id, false)
    show(job)
  } catch (error) {
    // The site has forgotten the job, or it is somebody else's now.
    if (error instanceof Refused && error.code === 'not_found') constraintEnd(id, false)
  }
}

function show(job: JobSummary): void {
  const { title, body } = endWords(job)
  const message = new Notification(title, { body, tag: job.job })
  message.addEventListener('click', () => {
    focus()
    location.hash = linkTo(`jobs/${job.job}`)
  })
}

/** Gives which jobs have changed; undefined: any may have. */
function news(): Promise<ChangedJobs | undefined> {
  return new Promise((resolve) => {
    const go = (changed?: ChangedJobs): void => {
      clearTimeout(timer)
      stop()
      resolve(changed)
    }
    const timer = setTimeout(go, lookMs)
    const stop = onNews(go)
  })
}

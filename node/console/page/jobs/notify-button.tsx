// The checkbox that enables a browser notification when a job ends. Permission is requested only
// when the user checks it.

import { useState } from 'preact/hooks'
import type { JobSummary } from '../../../http/api/jobs.ts'
import type { Shown } from '../shared/html.ts'
import { notifyEndedJobs } from './ended-jobs.ts'
import { setJobWatched, watchedJobs } from './watched-jobs.ts'

export function NotifyOnEnd({ job: { job } }: { job: JobSummary }): Shown {
  const [isWatched, setWatched] = useState(watchedJobs().includes(job))
  const [problem, setProblem] = useState('')
  const change = async (event: Event): Promise<void> => {
    const { checked } = event.target as HTMLInputElement
    const why = checked ? await checkNotifications() : ''
    setProblem(why)
    setWatched(checked && why === '')
    // Resets the checkbox directly, because unchanged state does not trigger a render.
    if (why !== '') (event.target as HTMLInputElement).checked = false
    setJobWatched(job, checked && why === '')
    void notifyEndedJobs()
  }
  return (
    <>
      <label class="tell">
        <input type="checkbox" checked={isWatched} onChange={(event) => void change(event)} />{' '}
        notify me when it ends
      </label>
      {problem !== '' && (
        <p class="refusal" role="alert">
          {problem} For mail, choose Alter… and set “notify on” to end.
        </p>
      )}
    </>
  )
}

/** Returns the reason why the browser cannot show notifications, or '' if it can. */
async function checkNotifications(): Promise<string> {
  if (!('Notification' in window)) return 'This browser does not support notifications.'
  if ((await Notification.requestPermission()) !== 'granted') {
    return `Notifications are blocked. Allow them in the browser's settings for ${location.host}.`
  }
  try {
    // Some mobile browsers expose the API but throw when it is used.
    new Notification('gridnode', { tag: 'gridnode', silent: true }).close()
    return ''
  } catch {
    return 'This browser shows notifications only for installed apps.'
  }
}

// The menu item that enables a browser notification when a job ends. Permission is requested only
// when the user selects it.

import { useState } from 'preact/hooks'
import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type { MenuItem } from '../shared/controls.tsx'
import { notifyEndedJobs } from './ended-jobs.ts'
import type { Outcome } from './job-actions.tsx'
import { setJobWatched, watchedJobs } from './watched-jobs.ts'

export function useEndNotification(
  { job }: JobSummary,
  report: (outcome: Outcome) => void,
): MenuItem {
  const [isWatched, setWatched] = useState(watchedJobs().includes(job))
  const toggle = async (): Promise<void> => {
    const why = isWatched ? '' : await checkNotifications()
    if (why !== '') {
      const message = `${why} For mail, choose Alter… and set “Notify on” to end.`
      return report({ error: { message } })
    }
    setWatched(!isWatched)
    setJobWatched(job, !isWatched)
    report({
      done: isWatched
        ? 'You will not be notified.'
        : 'This browser will notify you when the job ends, if the console is open.',
    })
    await notifyEndedJobs()
  }
  return {
    label: isWatched ? 'Do not notify me' : 'Notify me when it ends',
    onSelect: () => void toggle(),
  }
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

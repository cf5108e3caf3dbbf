// "Tell me when it ends": a message of the browser, which is asked for leave when somebody wants
// one, and not before.

import { useState } from 'preact/hooks'
import type { JobSummary } from '../../../http/api/jobs.ts'
import type { Shown } from '../shared/html.ts'
import { tellEnds } from './ended-jobs.ts'
import { constraintEnd, wishedEnds } from './watched-jobs.ts'

export function TellEnd({ job: { job } }: { job: JobSummary }): Shown {
  const [isWished, setWished] = useState(wishedEnds().includes(job))
  const [problem, setProblem] = useState('')
  const change = async (event: Event): Promise<void> => {
    const { checked } = event.target as HTMLInputElement
    const why = checked ? await whyNot() : ''
    setProblem(why)
    setWished(checked && why === '')
    // A box that stays as it was is not drawn again.
    if (why !== '') (event.target as HTMLInputElement).checked = false
    constraintEnd(job, checked && why === '')
    void tellEnds()
  }
  return (
    <>
      <label class="tell">
        <input type="checkbox" checked={isWished} onChange={(event) => void change(event)} /> tell
        me when it ends
      </label>
      {problem !== '' && (
        <p class="refusal" role="alert">
          {problem} A mail comes with Alter…, “tell me of: end”.
        </p>
      )}
    </>
  )
}

/** Why the browser shows no message; '' when it does. */
async function whyNot(): Promise<string> {
  if (!('Notification' in window)) return 'This browser shows no messages of pages.'
  if ((await Notification.requestPermission()) !== 'granted') {
    return (
      `This browser does not allow it: its settings for ${location.host} have ` + '“notifications”.'
    )
  }
  try {
    // Some browsers of phones have it and refuse; they say so only now.
    new Notification('gridnode', { tag: 'gridnode', silent: true }).close()
    return ''
  } catch {
    return 'This browser shows messages of installed programs only.'
  }
}

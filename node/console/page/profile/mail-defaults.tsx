// Of what a person gets mail for all jobs, and at which address.

import { useState } from 'preact/hooks'
import type { NoticeKind } from '../../../../protocol/rules/jobs/constraints.ts'
import type { NoticesResponse } from '../../../http/api/users.ts'
import { Refusal, Typed } from '../shared/components.tsx'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useAnswer } from '../shared/live.ts'
import { ask, Refused } from '../shared/session.ts'

const times: Readonly<Record<NoticeKind, string>> = {
  start: 'starts',
  end: 'ends',
  fail: 'has a task that fails',
  stuck: 'finds no place for an hour',
  budget: 'has spent most of its budget',
}

export function UsualMail({ user }: { user: string }): Shown {
  const { value, error } = useAnswer<NoticesResponse>('v1/view/notices')
  const [said, say] = useState<string | Refused>('')
  if (error) return <Refusal error={error} />
  if (!value) return <p />
  if (!value.isSent) {
    return (
      <p class="note">
        This site sends no mail. Its administrator can set <code>notify.mail</code>.
      </p>
    )
  }
  const save = (event: SubmitEvent): void => {
    event.preventDefault()
    const form = new FormData(event.target as HTMLFormElement)
    const [notify, to] = [form.getAll('notify'), (form.get('to') as string | null)?.trim()]
    ask('v1/view/notices', { body: { notify, ...(to && { notify_to: to }) } }).then(
      () => say('Saved, for the jobs that you hand in from now on.'),
      (cause: unknown) =>
        say(cause instanceof Refused ? cause : new Refused('away', 'The site does not answer.')),
    )
  }
  const [domain] = value.domains
  return (
    <form onSubmit={save} onInput={() => say('')}>
      <fieldset>
        <legend>Tell me when a job of mine</legend>
        {Object.entries(times).map(([kind, words]) => (
          <label key={kind}>
            <input
              type="checkbox"
              name="notify"
              value={kind}
              defaultChecked={value.notify?.some((one) => one === kind)}
            />{' '}
            {words}
          </label>
        ))}
      </fieldset>
      <p class="choices">
        {domain !== undefined && (
          <label>
            at{' '}
            <Typed
              type="email"
              name="to"
              size={28}
              value={value.notify_to ?? ''}
              placeholder={`${plain(user)}@${domain}`}
            />
          </label>
        )}
        <button class="plain">Save</button>
        <span class="said" role="status">
          {typeof said === 'string' && said}
        </span>
      </p>
      {said instanceof Refused && <Refusal error={said} />}
      <p class="hint">
        Also of jobs from the command line, unless they say <code class="option">--notify</code>{' '}
        themselves.
      </p>
    </form>
  )
}

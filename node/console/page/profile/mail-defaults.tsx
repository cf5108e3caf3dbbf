// The form for a user's default mail notifications and address.

import { useState } from 'preact/hooks'
import type { NoticeKind } from '../../../../protocol/rules/jobs/constraints.ts'
import { Refusal, Typed } from '../shared/components.tsx'
import { Button, Field } from '../shared/controls.tsx'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { asRefused, call, Refused } from '../shared/session.ts'
import { Pending } from '../shared/status.tsx'

const eventLabels: Readonly<Record<Exclude<NoticeKind, 'ending'>, string>> = {
  start: 'starts',
  end: 'ends',
  fail: 'has a failed task',
  stuck: 'cannot be placed for an hour',
  budget: 'has spent most of its budget',
}

export function MailDefaults({ user }: { user: string }): Rendered {
  const { value, error } = useResponse('GET /v1/view/notices')
  const [outcome, setOutcome] = useState<string | Refused>('')
  if (!value) return <Pending error={error} />
  if (!value.isSent) {
    return (
      <p class="note">
        Mail is disabled at this site. The administrator can enable it with <code>notify.mail</code>
        .
      </p>
    )
  }
  const save = (event: SubmitEvent): void => {
    event.preventDefault()
    const form = new FormData(event.target as HTMLFormElement)
    const [notify, to] = [form.getAll('notify'), (form.get('to') as string | null)?.trim()]
    call('POST /v1/view/notices', { body: { notify, ...(to && { notify_to: to }) } }).then(
      () => setOutcome('Saved. This applies to jobs that you submit from now on.'),
      (cause: unknown) => setOutcome(asRefused(cause)),
    )
  }
  const [domain] = value.domains
  return (
    <form onSubmit={save} onInput={() => setOutcome('')}>
      <fieldset class="preference events">
        <legend>Notify me when one of my jobs</legend>
        {Object.entries(eventLabels).map(([kind, label]) => (
          <label key={kind}>
            <input
              type="checkbox"
              name="notify"
              value={kind}
              defaultChecked={value.notify?.some((one) => one === kind)}
            />{' '}
            {label}
          </label>
        ))}
      </fieldset>
      {domain !== undefined && (
        <Field label="Mail address">
          <Typed
            type="email"
            name="to"
            value={value.notify_to ?? ''}
            placeholder={`${plain(user)}@${domain}`}
          />
        </Field>
      )}
      <div class="row mail-actions">
        <Button type="submit">Save</Button>
        <span class="note" role="status">
          {typeof outcome === 'string' && outcome}
        </span>
      </div>
      {outcome instanceof Refused && <Refusal error={outcome} />}
      <p class="note">
        These defaults also apply to jobs submitted on the command line, unless{' '}
        <code class="option">--notify</code> is given.
      </p>
    </form>
  )
}

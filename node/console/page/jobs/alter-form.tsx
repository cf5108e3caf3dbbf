// The form for `gridnode alter`. Empty fields are unchanged.

import { useState } from 'preact/hooks'
import type { DraftResponse, Value } from '../../../http/api/drafts.ts'
import type { JobDetail } from '../../../http/api/jobs.ts'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { apiRequest, currentSigner, Refused } from '../shared/session.ts'
import { draftBody } from '../submit/parsed-draft.ts'
import { withTimestamps } from '../submit/timestamps.ts'
import { changes, readChange, type Change } from './changes.ts'

export function AlterForm({
  job,
  send,
}: {
  job: JobDetail
  send: (change: { readonly [key: string]: Value }) => void
}): Shown {
  const [wrong, setErrors] = useState<Readonly<Record<string, string>>>({})
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault()
    const { elements } = event.target as HTMLFormElement
    const typed = Object.fromEntries(
      changes.map(({ option }) => [option, (elements.namedItem(option) as HTMLInputElement).value]),
    )
    try {
      const { change, error: errors } = await readChange(typed, parseOptions)
      setErrors(errors)
      if (Object.keys(errors).length === 0 && Object.keys(change).length > 0) send(change)
    } catch (cause) {
      setErrors({ '': cause instanceof Refused ? cause.message : 'the site is not responding' })
    }
  }
  return (
    <form onSubmit={(event) => void submit(event)}>
      <h2>Alter {plain(job.name) || job.job.slice(0, 4)}</h2>
      <p class="note">
        Empty fields are unchanged. Type <code>none</code> to remove a limit. Running tasks are not
        affected.
      </p>
      <div class="form">
        {changes.map((change) => (
          <Input key={change.option} change={change} job={job} error={wrong[change.option]} />
        ))}
      </div>
      {wrong[''] && (
        <p class="refusal" role="alert">
          {plain(wrong[''])}
        </p>
      )}
      <p class="choices">
        <button class="plain strong">Alter</button>{' '}
        <button
          type="button"
          class="plain"
          onClick={(event: Event) => (event.target as Element).closest('dialog')?.close()}
        >
          Close
        </button>
      </p>
    </form>
  )
}

function Input({
  change: { option, label, now, choices, expected, example },
  job,
  error,
}: {
  change: Change
  job: JobDetail
  error: string | undefined
}): Shown {
  const hint = now?.(job) || (example ?? expected)
  const shared = { name: option, 'aria-invalid': error ? true : undefined }
  return (
    <label>
      <span>{label}</span>
      {choices ? (
        <select {...shared}>
          <option value="">unchanged</option>
          {choices.map((one) => (
            <option key={one}>{one}</option>
          ))}
        </select>
      ) : (
        <input placeholder={plain(hint)} {...shared} />
      )}
      {error && (
        <span class="refusal" role="alert">
          {plain(error)}
        </span>
      )}
    </label>
  )
}

/** Has the daemon parse the options as it would for a submitted job. */
async function parseOptions(options: Readonly<Record<string, string>>) {
  const draft = await apiRequest<DraftResponse>('v1/view/draft', {
    body: draftBody({ script: '#!/bin/sh\n', fileName: 'job', args: '', options }),
  })
  if (!draft.job) return draft
  const { document, wishes } = withTimestamps(draft.job, currentSigner().at)
  return { ...draft, fields: { ...document, ...wishes } }
}

// The form of `gridnode alter`: what is left empty stays as it is.

import { useState } from 'preact/hooks'
import type { DraftResponse, Value } from '../../../http/api/drafts.ts'
import type { JobDetail } from '../../../http/api/jobs.ts'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { ask, Refused, signerNow } from '../shared/session.ts'
import { draftBody } from '../submit/parsed-draft.ts'
import { timed } from '../submit/timestamps.ts'
import { changes, readChange, type Change } from './changes.ts'

export function AlterForm({
  job,
  give,
}: {
  job: JobDetail
  give: (change: { readonly [key: string]: Value }) => void
}): Shown {
  const [wrong, setWrong] = useState<Readonly<Record<string, string>>>({})
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault()
    const { elements } = event.target as HTMLFormElement
    const typed = Object.fromEntries(
      changes.map(({ option }) => [option, (elements.namedItem(option) as HTMLInputElement).value]),
    )
    try {
      const { change, wrong: faults } = await readChange(typed, understood)
      setWrong(faults)
      if (Object.keys(faults).length === 0 && Object.keys(change).length > 0) give(change)
    } catch (cause) {
      setWrong({ '': cause instanceof Refused ? cause.message : 'the site does not answer' })
    }
  }
  return (
    <form onSubmit={(event) => void submit(event)}>
      <h2>Alter {plain(job.name) || job.job.slice(0, 4)}</h2>
      <p class="note">
        What is left empty stays, and none takes a limit away. Tasks that run go on as they are.
      </p>
      <div class="form">
        {changes.map((change) => (
          <Input key={change.option} change={change} job={job} wrong={wrong[change.option]} />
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
          Leave it
        </button>
      </p>
    </form>
  )
}

function Input({
  change: { option, label, now, choices, expected, example },
  job,
  wrong,
}: {
  change: Change
  job: JobDetail
  wrong: string | undefined
}): Shown {
  const hint = now?.(job) || (example ?? expected)
  const shared = { name: option, 'aria-invalid': wrong ? true : undefined }
  return (
    <label>
      <span>{label}</span>
      {choices ? (
        <select {...shared}>
          <option value="">as it is</option>
          {choices.map((one) => (
            <option key={one}>{one}</option>
          ))}
        </select>
      ) : (
        <input placeholder={plain(hint)} {...shared} />
      )}
      {wrong && (
        <span class="refusal" role="alert">
          {plain(wrong)}
        </span>
      )}
    </label>
  )
}

/** The site reads them as of a job that is submitted. */
async function understood(options: Readonly<Record<string, string>>) {
  const draft = await ask<DraftResponse>('v1/view/draft', {
    body: draftBody({ script: '#!/bin/sh\n', fileName: 'job', args: '', options }),
  })
  if (!draft.job) return draft
  const { document, wishes } = timed(draft.job, signerNow().at)
  return { ...draft, fields: { ...document, ...wishes } }
}

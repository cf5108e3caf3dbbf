// The form for `gridnode job alter`. Empty fields are unchanged.

import { useState } from 'preact/hooks'
import type { JobDetail } from '../../../../../protocol/api/jobs.ts'
import { Dialog, Field, FieldGroup } from '../../shared/controls.tsx'
import { capitalized, jobName, plain } from '../../shared/format.ts'
import type { Rendered } from '../../shared/html.ts'
import { linkTo } from '../../shared/route.ts'
import { call, currentSigner, Refused } from '../../shared/session.ts'
import { draftBody } from '../../submit/parsed-draft.ts'
import { withTimestamps } from '../../submit/timestamps.ts'
import type { RequestOptions } from '../job-requests.ts'
import { changeGroups, changes, readChange, type Change } from './changes.ts'

export function AlterForm({
  job,
  send,
  close,
}: {
  job: JobDetail
  send: (options: RequestOptions) => void
  close: () => void
}): Rendered {
  // [RENT-14] Only the notifications of a rental can change.
  const offered = changes.filter(({ option }) => !job.rental || option.startsWith('notify'))
  const [wrong, setErrors] = useState<Readonly<Record<string, string>>>({})
  const submit = async ({ elements }: HTMLFormElement): Promise<void> => {
    const typed = Object.fromEntries(
      offered.map(({ option }) => [option, (elements.namedItem(option) as HTMLInputElement).value]),
    )
    try {
      const { change, error: errors } = await readChange(typed, parseOptions)
      if (Object.keys(errors).length > 0) setErrors(errors)
      else if (Object.keys(change).length > 0) send({ change })
      else setErrors({ '': 'Enter at least one new value.' })
    } catch (cause) {
      setErrors({ '': cause instanceof Refused ? cause.message : 'the site is not responding' })
    }
  }
  return (
    <Dialog
      title={`Alter ${jobName(job)}`}
      onClose={close}
      onSubmit={(form) => void submit(form)}
      submitLabel="Alter"
    >
      <p class="note">
        Empty fields are unchanged. Type <code>none</code> to remove a limit. Running tasks are not
        affected.{' '}
        {!job.rental && (
          <>
            To change the cores, memory or GPUs,{' '}
            <a href={linkTo('submit', { again: job.job })}>resubmit the job</a>.
          </>
        )}
      </p>
      {changeGroups.map((title) => {
        const members = offered.filter(({ group }) => group === title)
        return (
          members.length > 0 && (
            <FieldGroup key={title} title={title}>
              {members.map((change) => (
                <Input key={change.option} change={change} job={job} error={wrong[change.option]} />
              ))}
            </FieldGroup>
          )
        )
      })}
      {wrong[''] && (
        <p class="refusal" role="alert">
          {plain(wrong[''])}
        </p>
      )}
    </Dialog>
  )
}

function Input({
  change: { option, label, now, choices, expected = '', example },
  job,
  error,
}: {
  change: Change
  job: JobDetail
  error: string | undefined
}): Rendered {
  const hint = now?.(job) || (example ?? expected)
  return (
    <Field label={capitalized(label)} error={error && <span role="alert">{plain(error)}</span>}>
      {choices ? (
        <select name={option}>
          <option value="">Unchanged</option>
          {choices.map((one) => (
            <option key={one}>{one}</option>
          ))}
        </select>
      ) : (
        <input name={option} placeholder={plain(hint)} />
      )}
    </Field>
  )
}

/** Has the daemon parse the options as it would for a submitted job. */
async function parseOptions(options: Readonly<Record<string, string>>) {
  const draft = await call('POST /v1/view/draft', {
    body: draftBody({ script: '#!/bin/sh\n', fileName: 'job', args: '', options }),
  })
  if (!draft.job) return draft
  const { document, wishes } = withTimestamps(draft.job, currentSigner().at)
  return { ...draft, fields: { ...document, ...wishes } }
}

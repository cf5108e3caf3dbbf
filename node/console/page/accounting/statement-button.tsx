// A button that records a statement in the ledger. It previews the full statement first, because a
// statement cannot be revoked.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { DraftedResponse, IssuedResponse, LedgerEntryRow } from '../../../http/api/ledger.ts'
import { Refusal } from '../shared/components.tsx'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { refreshNow } from '../shared/live.ts'
import { apiRequest, Refused } from '../shared/session.ts'
import { fieldsOf, valueText } from './entry-fields.ts'
import { toText } from './entry-text.tsx'
import { readFields, type Field, type LedgerAction } from './ledger-actions.ts'

interface Preview {
  readonly body: ReturnType<LedgerAction['body']>
  readonly drafted: DraftedResponse
}

/** `onRecorded` is called with a message that describes the result. */
export function StatementButton({
  order,
  isLikely = false,
  onRecorded,
}: {
  order: LedgerAction
  isLikely?: boolean
  onRecorded: (detail: string) => void
}): Shown {
  const { title, fields, heading: about, short } = order
  const [preview, setPreview] = useState<Preview>()
  const [error, setError] = useState<Refused>()
  const [isBusy, setBusy] = useState(false)
  const dialog = useRef<HTMLDialogElement>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  // Moves the focus to the heading, because the focused button was removed.
  useEffect(() => preview && heading.current?.focus(), [preview])
  const during = (work: Promise<void>): void => {
    setBusy(true)
    setError(undefined)
    work
      .catch((cause: unknown) =>
        setError(
          cause instanceof Refused ? cause : new Refused('away', 'The site is not responding.'),
        ),
      )
      .finally(() => setBusy(false))
  }
  const draft = async (given: Readonly<Record<string, string>>): Promise<void> => {
    const body = order.body(given)
    setPreview({
      body,
      drafted: await apiRequest<DraftedResponse>('v1/view/ledger/draft', { body }),
    })
  }
  const open = (): void => {
    setPreview(undefined)
    dialog.current?.showModal()
    if (fields.length === 0) during(draft({}))
  }
  const read = (event: SubmitEvent): void => {
    event.preventDefault()
    const { elements } = event.target as HTMLFormElement
    const typed = Object.fromEntries(
      fields.map(({ name }) => [name, (elements.namedItem(name) as HTMLInputElement).value]),
    )
    const { given, error } = readFields(fields, typed)
    if (error === undefined) during(draft(given))
    else setError(new Refused('malformed', error))
  }
  const issue = async ({ body }: Preview): Promise<void> => {
    const { verb, ...rest } = body
    const detail =
      verb === 'credit'
        ? (await apiRequest('v1/credit', { body: rest }),
          `the credit limit of ${rest['site']} was changed`)
        : (await apiRequest<IssuedResponse>('v1/ledger/word', { body })).detail
    dialog.current?.close()
    onRecorded(detail)
    refreshNow()
  }
  const label = title.replace('…', '')
  return (
    <>
      <button type="button" class={isLikely ? 'plain strong' : 'plain'} onClick={open}>
        {title}
      </button>
      <dialog ref={dialog} aria-label={label}>
        {preview ? (
          <>
            <h2 tabIndex={-1} ref={heading}>
              {preview.drafted.statements.length === 0
                ? 'This is already recorded; no new statement is issued.'
                : 'This will be recorded permanently in both ledgers:'}
            </h2>
            {preview.drafted.statements.map((row) => (
              <Statement row={row} />
            ))}
            <p>
              {preview.drafted.statements.length === 0
                ? `${plain(preview.drafted.detail)}.`
                : (short ?? `Result: ${plain(preview.drafted.detail)}.`)}
            </p>
          </>
        ) : (
          fields.length > 0 && (
            <form id={`say-${label}`} onSubmit={read}>
              <h2>{plain(about ?? label)}</h2>
              <div class="form">
                {fields.map((field) => (
                  <Input field={field} />
                ))}
              </div>
            </form>
          )
        )}
        {error && <Refusal error={error} />}
        <p class="choices">
          {preview ? (
            <button
              type="button"
              class="plain strong"
              disabled={isBusy}
              onClick={() => during(issue(preview))}
            >
              {label}
            </button>
          ) : (
            fields.length > 0 && (
              <button class="plain strong" form={`say-${label}`} disabled={isBusy}>
                Preview statement
              </button>
            )
          )}
          {preview && fields.length > 0 && (
            <>
              {' '}
              <button type="button" class="plain" onClick={() => setPreview(undefined)}>
                Back
              </button>
            </>
          )}{' '}
          <button type="button" class="plain" onClick={() => dialog.current?.close()}>
            Close
          </button>
        </p>
      </dialog>
    </>
  )
}

function Input({ field: { name, label, value = '', kind } }: { field: Field }): Shown {
  return (
    <label class="wide">
      <span>{label}</span>
      {kind === 'lines' ? (
        <textarea name={name} rows={5} />
      ) : typeof kind !== 'string' ? (
        <select name={name}>
          {kind.map(([one, text]) => (
            <option value={one}>{text}</option>
          ))}
        </select>
      ) : (
        <input
          name={name}
          defaultValue={value}
          inputmode={kind === 'credits' ? 'decimal' : undefined}
          maxlength={200}
        />
      )}
    </label>
  )
}

function Statement({ row }: { row: LedgerEntryRow }): Shown {
  return (
    <dl class="statement">
      <div>
        <dt>{row.kind}</dt>
        <dd>
          {row.from} to {toText(row)}
        </dd>
      </div>
      {fieldsOf(row).map(([name, value]) => (
        <div>
          <dt>{name}</dt>
          <dd>{valueText(name, value)}</dd>
        </div>
      ))}
    </dl>
  )
}

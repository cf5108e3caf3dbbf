// A button that has the site say something on the ledger. It shows the whole statement first,
// because what was said cannot be taken back.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { DraftedResponse, LedgerEntryRow, SpokenResponse } from '../../../http/api/ledger.ts'
import { Refusal } from '../shared/components.tsx'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { lookAgain } from '../shared/live.ts'
import { ask, Refused } from '../shared/session.ts'
import { fieldsOf, valueText } from './entry-fields.ts'
import { toText } from './entry-text.tsx'
import { readFields, type Field, type LedgerOrder } from './ledger-actions.ts'

interface Sure {
  readonly body: ReturnType<LedgerOrder['body']>
  readonly drafted: DraftedResponse
}

/** `told` gets the sentence that says what has come of it. */
export function SayButton({
  order,
  isLikely = false,
  told,
}: {
  order: LedgerOrder
  isLikely?: boolean
  told: (detail: string) => void
}): Shown {
  const { title, fields, heading: about, short } = order
  const [sure, setSure] = useState<Sure>()
  const [error, setError] = useState<Refused>()
  const [isBusy, setBusy] = useState(false)
  const dialog = useRef<HTMLDialogElement>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  // The button that had the focus is gone.
  useEffect(() => sure && heading.current?.focus(), [sure])
  const during = (work: Promise<void>): void => {
    setBusy(true)
    setError(undefined)
    work
      .catch((cause: unknown) =>
        setError(
          cause instanceof Refused ? cause : new Refused('away', 'The site does not answer.'),
        ),
      )
      .finally(() => setBusy(false))
  }
  const draft = async (given: Readonly<Record<string, string>>): Promise<void> => {
    const body = order.body(given)
    setSure({ body, drafted: await ask<DraftedResponse>('v1/view/ledger/draft', { body }) })
  }
  const open = (): void => {
    setSure(undefined)
    dialog.current?.showModal()
    if (fields.length === 0) during(draft({}))
  }
  const read = (event: SubmitEvent): void => {
    event.preventDefault()
    const { elements } = event.target as HTMLFormElement
    const typed = Object.fromEntries(
      fields.map(({ name }) => [name, (elements.namedItem(name) as HTMLInputElement).value]),
    )
    const { given, wrong } = readFields(fields, typed)
    if (wrong === undefined) during(draft(given))
    else setError(new Refused('malformed', wrong))
  }
  const say = async ({ body }: Sure): Promise<void> => {
    const { verb, ...rest } = body
    const detail =
      verb === 'credit'
        ? (await ask('v1/credit', { body: rest }), `${rest['site']} has another limit now`)
        : (await ask<SpokenResponse>('v1/ledger/word', { body })).detail
    dialog.current?.close()
    told(detail)
    lookAgain()
  }
  const words = title.replace('…', '')
  return (
    <>
      <button type="button" class={isLikely ? 'plain strong' : 'plain'} onClick={open}>
        {title}
      </button>
      <dialog ref={dialog} aria-label={words}>
        {sure ? (
          <>
            <h2 tabIndex={-1} ref={heading}>
              {sure.drafted.statements.length === 0
                ? 'This was said before, and nothing new is said.'
                : 'This will stand in both ledgers for ever:'}
            </h2>
            {sure.drafted.statements.map((row) => (
              <Statement row={row} />
            ))}
            <p>
              {sure.drafted.statements.length === 0
                ? `${plain(sure.drafted.detail)}.`
                : (short ?? `You will have said: ${plain(sure.drafted.detail)}.`)}
            </p>
          </>
        ) : (
          fields.length > 0 && (
            <form id={`say-${words}`} onSubmit={read}>
              <h2>{plain(about ?? words)}</h2>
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
          {sure ? (
            <button
              type="button"
              class="plain strong"
              disabled={isBusy}
              onClick={() => during(say(sure))}
            >
              {words}
            </button>
          ) : (
            fields.length > 0 && (
              <button class="plain strong" form={`say-${words}`} disabled={isBusy}>
                Show the statement
              </button>
            )
          )}
          {sure && fields.length > 0 && (
            <>
              {' '}
              <button type="button" class="plain" onClick={() => setSure(undefined)}>
                Back
              </button>
            </>
          )}{' '}
          <button type="button" class="plain" onClick={() => dialog.current?.close()}>
            Leave it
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

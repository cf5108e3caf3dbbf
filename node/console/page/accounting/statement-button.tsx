// A button that records a statement in the ledger. It previews the full statement first, because a
// statement cannot be revoked.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { DraftedResponse, LedgerEntryRow } from '../../../../protocol/api/ledger.ts'
import { Refusal } from '../shared/components.tsx'
import { Button, Dialog, Field as Labeled, FieldGroup } from '../shared/controls.tsx'
import { capitalized, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { refreshNow } from '../shared/live.ts'
import { asRefused, call, Refused } from '../shared/session.ts'
import { fieldsOf, valueText } from './entry-fields.ts'
import { toText } from './entry-text.tsx'
import { readFields, type Field, type LedgerAction } from './ledger-actions.ts'

interface Preview {
  readonly body: ReturnType<LedgerAction['body']>
  readonly drafted: DraftedResponse
}

interface StatementProps {
  order: LedgerAction
  /** Called with a message that describes the result. */
  onRecorded: (detail: string) => void
}

export function StatementButton({
  isLikely = false,
  ...props
}: StatementProps & { isLikely?: boolean }): Rendered {
  const [isOpen, setOpen] = useState(false)
  return (
    <>
      <Button kind={isLikely ? 'primary' : 'secondary'} onClick={() => setOpen(true)}>
        {props.order.title}
      </Button>
      {isOpen && <StatementDialog {...props} onClose={() => setOpen(false)} />}
    </>
  )
}

export function StatementDialog({
  order,
  onRecorded,
  onClose,
}: StatementProps & { onClose: () => void }): Rendered {
  const { title, fields, heading: about, short } = order
  const [preview, setPreview] = useState<Preview>()
  const [error, setError] = useState<Refused>()
  const [isBusy, setBusy] = useState(false)
  const heading = useRef<HTMLParagraphElement>(null)
  // Moves the focus to the preview, because the focused button was removed.
  useEffect(() => preview && heading.current?.focus(), [preview])
  const during = (work: Promise<void>): void => {
    setBusy(true)
    setError(undefined)
    work.catch((cause: unknown) => setError(asRefused(cause))).finally(() => setBusy(false))
  }
  const draft = async (given: Readonly<Record<string, string>>): Promise<void> => {
    const body = order.body(given)
    setPreview({
      body,
      drafted: await call('POST /v1/view/ledger/draft', { body }),
    })
  }
  useEffect(() => {
    if (fields.length === 0) during(draft({}))
  }, [])
  const read = ({ elements }: HTMLFormElement): void => {
    const typed = Object.fromEntries(
      fields.map(({ name }) => [name, (elements.namedItem(name) as HTMLInputElement).value]),
    )
    const { given, error } = readFields(fields, typed)
    if (error === undefined) during(draft(given))
    else setError(new Refused('malformed', error))
  }
  const issue = async ({ body }: Preview): Promise<void> => {
    const detail =
      body.verb === 'credit'
        ? (
            await call('POST /v1/credit', { body: { site: body.site, limit: body.limit } }),
            `the credit limit of ${body.site} was changed`
          )
        : (await call('POST /v1/ledger/word', { body })).detail
    onClose()
    onRecorded(detail)
    refreshNow()
  }
  const label = title.replace('…', '')
  const actions = preview ? (
    <>
      {fields.length > 0 && <Button onClick={() => setPreview(undefined)}>Back</Button>}
      <Button kind="primary" disabled={isBusy} onClick={() => during(issue(preview))}>
        {label}
      </Button>
    </>
  ) : (
    fields.length > 0 && (
      <Button type="submit" kind="primary" disabled={isBusy}>
        Preview statement
      </Button>
    )
  )
  return (
    <Dialog title={plain(about ?? label)} actions={actions} onSubmit={read} onClose={onClose}>
      {preview ? (
        <>
          <p class="name" tabIndex={-1} ref={heading}>
            {preview.drafted.statements.length === 0
              ? 'This is already recorded; no new statement is issued.'
              : 'This will be recorded permanently in both ledgers:'}
          </p>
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
        <FieldGroup>
          {fields.map((field) => (
            <Input field={field} />
          ))}
        </FieldGroup>
      )}
      {error && <Refusal error={error} />}
    </Dialog>
  )
}

function Input({ field: { name, label, value = '', kind } }: { field: Field }): Rendered {
  return (
    <Labeled label={capitalized(label)} wide>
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
    </Labeled>
  )
}

function Statement({ row }: { row: LedgerEntryRow }): Rendered {
  return (
    <dl class="statement">
      <div>
        <dt>{capitalized(row.kind)}</dt>
        <dd>
          {row.from} to {toText(row)}
        </dd>
      </div>
      {fieldsOf(row).map(([name, value]) => (
        <div>
          <dt>{capitalized(name)}</dt>
          <dd>{valueText(name, value)}</dd>
        </div>
      ))}
    </dl>
  )
}

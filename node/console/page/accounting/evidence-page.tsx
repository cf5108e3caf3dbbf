// The Evidence page: proofs of misbehavior by a site, with the conflicting signed notes side by
// side.

import type { EvidenceDocument, EvidenceRow } from '../../../http/api/evidence.ts'
import { Command, Refusal, Table, type Column } from '../shared/components.tsx'
import { plain, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { saveText } from '../shared/save.ts'
import { instant, valueText } from './entry-fields.ts'
import { differences, signedTexts, type Difference } from './evidence-notes.ts'

const pollIntervalMs = 30_000

export function Evidence({ id }: { id: string | undefined }): Shown {
  const { value: rows, error } = useResponse<readonly EvidenceRow[]>('v1/evidence', pollIntervalMs)
  if (error)
    return (
      <>
        <h1>Evidence</h1>
        <Refusal error={error} />
      </>
    )
  if (!rows) return <h1>Evidence</h1>
  const row = id === undefined ? undefined : rows.find((one) => one.id === id)
  if (row) return <Proof row={row} />
  return (
    <>
      <h1>Evidence</h1>
      {id !== undefined && (
        <p class="refusal" role="alert">
          Proof not found.
        </p>
      )}
      {rows.length === 0 ? (
        <>
          <p class="answer">There is no evidence against any site.</p>
          <p class="empty">
            A site that signs two conflicting statements is listed here, with both statements.
          </p>
        </>
      ) : (
        <>
          <p class="answer">
            These sites have signed statements that cannot be true. Each proof contains the signed
            statements.
          </p>
          <Table
            label="proofs"
            columns={columns}
            rows={rows}
            keyOf={(one: EvidenceRow) => one.id}
          />
        </>
      )}
      <div class="foot">
        <a href={linkTo('ledger')}>ledger</a>
        <Command line="gridnode evidence" />
      </div>
    </>
  )
}

const columns: readonly Column<EvidenceRow>[] = [
  {
    title: 'site',
    cell: ({ id, accused }) => (
      <a class="name" href={linkTo(`ledger/evidence/${id}`)}>
        {accused}
      </a>
    ),
  },
  { title: 'violation', wide: true, cell: ({ what }) => sentence(what) },
  { title: 'detected by', cell: ({ from }) => from || 'this site' },
  { title: 'since', cell: ({ epochMs }) => instant(epochMs) },
  { title: 'credit', cell: ({ frozen }) => (frozen ? 'frozen' : 'granted') },
]

function Proof({ row: { id, accused, what, from, epochMs, frozen } }: { row: EvidenceRow }): Shown {
  const { value, error } = useResponse<EvidenceDocument>(`v1/evidence/${id}`)
  const texts = value ? signedTexts(value.document) : []
  const [first, second] = texts
  const differing =
    first && second && texts.length === 2 ? differences(first.text, second.text) : []
  return (
    <>
      <header class="job">
        <h1>
          {accused} {sentence(what)}
        </h1>
        <p class="facts">
          Detected by {from || 'this site'}, {instant(epochMs)}, and verified locally.{' '}
          {frozen
            ? `${accused} receives no new credit; existing debts remain.`
            : 'Its credit has been restored.'}
        </p>
      </header>
      <p>
        Contact the administrators of {accused}: its key may have been stolen. Only an administrator
        of this site can restore its credit.
      </p>
      {error && <Refusal error={error} />}
      {differing.length > 0 && (
        <>
          <h2>Differences</h2>
          <Table
            label="differences"
            columns={differingColumns}
            rows={differing}
            keyOf={({ field }: Difference) => field}
          />
        </>
      )}
      <div class="halves more">
        {texts.map(({ name, text }) => (
          <section>
            <h2>{name}</h2>
            <pre class="text" tabIndex={0} aria-label={`the signed text, ${name}`}>
              {plain(text)}
            </pre>
          </section>
        ))}
      </div>
      {value && (
        <>
          <p class="more">
            <button
              type="button"
              class="plain"
              onClick={() =>
                saveText(value.document, `${accused}-${id.slice(0, 12)}.json`, 'application/json')
              }
            >
              Download proof
            </button>
          </p>
          <p class="note">Anyone can verify it against exported ledgers, without a daemon:</p>
          <p>
            <Command
              line={`gridnode evidence check ${accused}-${id.slice(0, 12)}.json --ledger DIR`}
            />
          </p>
        </>
      )}
      <div class="foot">
        <a href={linkTo('ledger/evidence')}>all evidence</a>
        <Command line={`gridnode evidence ${accused}`} />
      </div>
    </>
  )
}

const differingColumns: readonly Column<Difference>[] = [
  { title: 'field', cell: ({ field }) => <b>{field}</b> },
  { title: 'first', cell: ({ field, first }) => <span class="id">{valueText(field, first)}</span> },
  {
    title: 'second',
    wide: true,
    cell: ({ field, second }) => <span class="id">{valueText(field, second)}</span>,
  },
]

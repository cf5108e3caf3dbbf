// The page of one ledger entry: its fields, the history of its credit hold from contract to
// payment, and the signed text.

import type { LedgerEntryRow } from '../../../../protocol/api/ledger.ts'
import { CommandFooter, Table } from '../shared/components.tsx'
import { LinkButton } from '../shared/controls.tsx'
import { capitalized, grouped, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details, PageHeader } from '../shared/layout.tsx'
import { later } from '../shared/lazy-page.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { EntryDocuments, hashesIn } from './entry-documents.tsx'
import { fieldsOf, instant, isHash, valueText } from './entry-fields.ts'
import { describeStep, entryColumns, toText } from './entry-text.tsx'

const EntryChecks = later('EntryChecks', () => import('./entry-checks.tsx'))

/** Range of neighboring entries searched for references when the entry has no credit hold. */
const around = { before: 100, after: 100 }
/** Entries are immutable and later entries arrive slowly, so polling is infrequent. */
const pollIntervalMs = 60_000

export function Entry({ index }: { index: number }): Rendered {
  const from = Math.max(0, index - around.before)
  const { value: rows, error } = useResponse('GET /v1/ledger/entries', {
    query: { from, limit: index - from + around.after },
    everyMs: pollIntervalMs,
  })
  const { value: notes } = useResponse('GET /v1/ledger/notes', {
    query: { from: index, limit: 1 },
    everyMs: pollIntervalMs,
  })
  const { value: walk, error: walkError } = useResponse('GET /v1/view/ledger/hold', {
    query: { entry: index },
    everyMs: pollIntervalMs,
  })
  if (!rows || !walk) return <Pending title={`Entry ${index}`} error={error ?? walkError} />
  const row = rows.find((one) => one.index === index)
  const back = { href: linkTo('ledger'), label: 'All entries' }
  if (!row)
    return (
      <>
        <PageHeader title={`Entry ${index}`} back={back} />
        <Empty title="Entry not found">The ledger has no entry with this number.</Empty>
      </>
    )
  const note = notes?.[0]?.note
  const hold = walk.find(({ kind }) => kind === 'hold')
  return (
    <>
      <PageHeader
        title={
          <>
            {capitalized(row.kind)} <span class="id">entry {grouped(index)}</span>
          </>
        }
        subtitle={
          <>
            {row.from} to {toText(row)}, {row.number > 0 && `statement ${grouped(row.number)}, `}
            <time class="whole">{instant(row.body['at'])}</time>
          </>
        }
        back={back}
      >
        {index > 0 && <LinkButton href={linkTo(`ledger/${index - 1}`)}>Previous entry</LinkButton>}
        <LinkButton href={linkTo(`ledger/${index + 1}`)}>Next entry</LinkButton>
      </PageHeader>
      {walk.length > 0 && (
        <Card
          title="History of the credit hold"
          actions={
            hold && (
              <a href={linkTo('ledger', { hold: hold.sid.slice(0, 12) })}>
                Entries of this credit hold
              </a>
            )
          }
        >
          <HoldWalk rows={walk} index={index} />
        </Card>
      )}
      <Card title="Fields">
        <Details
          rows={fieldsOf(row).map(([name, value]) => [
            name,
            <span class={isHash(value) ? 'id' : ''}>{valueText(name, value)}</span>,
          ])}
        />
      </Card>
      {walk.length === 0 && <References row={row} rows={rows} />}
      {note && (
        <>
          <Card title="Exact signed text">
            <pre class="text" tabIndex={0} aria-label="the signed text">
              {plain(note)}
            </pre>
            <EntryChecks index={index} note={note} />
          </Card>
          {hashesIn(row) && <EntryDocuments row={row} note={note} walk={walk} />}
        </>
      )}
      <CommandFooter line={`gridnode billing ledger entries --from ${index} --limit 1 --full`} />
    </>
  )
}

function HoldWalk({ rows, index }: { rows: readonly LedgerEntryRow[]; index: number }): Rendered {
  return (
    <ol class="walk" aria-label="history of the credit hold">
      {rows.map((row) => {
        const { word, money } = describeStep(row)
        return (
          <li key={row.index}>
            <a
              href={linkTo(`ledger/${row.index}`)}
              aria-current={row.index === index ? 'step' : undefined}
            >
              <b>{word}</b> {grouped(row.index)}
            </a>
            <span class="note">
              {row.from}
              {money && (
                <>
                  <br />
                  {money}
                </>
              )}
            </span>
          </li>
        )
      })}
    </ol>
  )
}

interface Reference {
  readonly name: string
  readonly row: LedgerEntryRow
}

function References({
  row,
  rows,
}: {
  row: LedgerEntryRow
  rows: readonly LedgerEntryRow[]
}): Rendered {
  const near = new Map(rows.map((one) => [one.sid, one]))
  const refersTo = fieldsOf(row).flatMap(([name, value]) => {
    const found = isHash(value) ? near.get(value) : undefined
    return found ? [{ name, row: found }] : []
  })
  const referencedBy = rows.filter(
    ({ index: other, body }) =>
      other > row.index &&
      Object.entries(body).some(([name, value]) => name !== 'prev' && value === row.sid),
  )
  return (
    <>
      {refersTo.length > 0 && (
        <Card title="References" flush>
          <Table
            label="references"
            columns={[
              { title: 'Field', cell: ({ name }: Reference) => name },
              ...entryColumns.map((column) => ({
                ...column,
                cell: (one: Reference) => column.cell(one.row),
              })),
            ]}
            rows={refersTo}
            keyOf={({ name }) => name}
          />
        </Card>
      )}
      {referencedBy.length > 0 && (
        <Card title="Referenced by" flush>
          <Table
            label="referenced by"
            columns={entryColumns}
            rows={referencedBy}
            keyOf={(one) => one.index}
          />
        </Card>
      )}
    </>
  )
}

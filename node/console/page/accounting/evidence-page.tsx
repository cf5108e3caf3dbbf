// The Evidence page: proofs of misbehavior by a site, with the conflicting signed notes side by
// side.

import type { EvidenceRow } from '../../../../protocol/api/evidence.ts'
import { Command, CommandFooter, NameLink, Table, type Column } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { capitalized, message, plain, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, type PageProps } from '../shared/route.ts'
import { saveText } from '../shared/save.ts'
import { Badge, Banner, Empty, Pending } from '../shared/status.tsx'
import { instant, valueText } from './entry-fields.ts'
import { differences, signedTexts, type Difference } from './evidence-notes.ts'

const pollIntervalMs = 30_000

export function Evidence({ place }: PageProps): Rendered {
  const id = place.words[2]
  const { value: rows, error } = useResponse('GET /v1/evidence', { everyMs: pollIntervalMs })
  if (!rows) return <Pending title="Evidence" error={error} />
  const row = id === undefined ? undefined : rows.find((one) => one.id === id)
  if (row) return <Proof row={row} />
  return (
    <>
      <PageHeader
        title="Evidence"
        subtitle="Proofs that a site signed statements that cannot be true."
      />
      {id !== undefined && <Banner tone="bad" role="alert" title="Proof not found" />}
      {rows.length === 0 ? (
        <Empty title="There is no evidence against any site" icon="shield">
          A site that signs two conflicting statements is listed here, with both statements.
        </Empty>
      ) : (
        <Table label="proofs" columns={columns} rows={rows} keyOf={(one) => one.id} />
      )}
      <CommandFooter line="gridnode audit evidence" />
    </>
  )
}

const columns: readonly Column<EvidenceRow>[] = [
  {
    title: 'Site',
    cell: ({ id, accused }) => <NameLink href={linkTo(`ledger/evidence/${id}`)} name={accused} />,
  },
  { title: 'Violation', wide: true, cell: ({ what }) => message(what) },
  { title: 'Detected by', cell: ({ from }) => from || 'this site' },
  { title: 'Since', cell: ({ epochMs }) => instant(epochMs) },
  {
    title: 'Credit',
    cell: ({ frozen }) => (frozen ? <Badge tone="bad">Frozen</Badge> : <Badge>Restored</Badge>),
  },
]

function Proof({
  row: { id, accused, what, from, epochMs, frozen },
}: {
  row: EvidenceRow
}): Rendered {
  const { value, error } = useResponse('GET /v1/evidence/:hash', { hash: id })
  const texts = value ? signedTexts(value.document) : []
  const [first, second] = texts
  const file = `${accused}-${id.slice(0, 12)}.json`
  const differing =
    first && second && texts.length === 2 ? differences(first.text, second.text) : []
  return (
    <>
      <PageHeader
        title={`Proof against ${accused}`}
        subtitle={`Detected by ${from || 'this site'}, ${instant(epochMs)}, and verified locally`}
        back={{ href: linkTo('ledger/evidence'), label: 'All evidence' }}
      >
        {value && (
          <Button
            kind="primary"
            icon="download"
            onClick={() => saveText(value.document, file, 'application/json')}
          >
            Download proof
          </Button>
        )}
      </PageHeader>
      <Banner tone="bad" title={`${accused} ${sentence(what)}`}>
        {frozen
          ? `${accused} receives no new credit; existing debts remain.`
          : 'Its credit has been restored.'}{' '}
        Contact the administrators of {accused}: its key may have been stolen. Only an administrator
        of this site can restore its credit.
      </Banner>
      {!value && <Pending error={error} />}
      {differing.length > 0 && (
        <Card title="Differences" flush>
          <Table
            label="differences"
            columns={differingColumns}
            rows={differing}
            keyOf={({ field }) => field}
          />
        </Card>
      )}
      <div class="grid">
        {texts.map(({ name, text }) => (
          <Card title={capitalized(name)}>
            <pre class="text" tabIndex={0} aria-label={`the signed text, ${name}`}>
              {plain(text)}
            </pre>
          </Card>
        ))}
      </div>
      <Card title="Independent check">
        <p>Anyone can verify the downloaded proof against exported ledgers, without a daemon:</p>
        <Command line={`gridnode audit evidence check ${file} --ledger DIR`} />
      </Card>
      <CommandFooter line={`gridnode audit evidence ${accused}`} />
    </>
  )
}

const differingColumns: readonly Column<Difference>[] = [
  { title: 'Field', cell: ({ field }) => <b>{field}</b> },
  { title: 'First', cell: ({ field, first }) => <span class="id">{valueText(field, first)}</span> },
  {
    title: 'Second',
    wide: true,
    cell: ({ field, second }) => <span class="id">{valueText(field, second)}</span>,
  },
]

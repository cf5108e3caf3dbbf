// Lists this site's open bids and its most recent decided ones, as `gridnode bids` does.

import type { CallRow } from '../../../../protocol/api/bids.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import { clockText, grouped, plural, sentence } from '../shared/format.ts'
import type { Rendered, Tone } from '../shared/html.ts'
import type { IconName } from '../shared/icon.tsx'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { Badge, Empty, Pending } from '../shared/status.tsx'

const pollIntervalMs = 10_000
const openMax = 20
const decidedMax = 10

export function Bids(): Rendered {
  const { value, error } = useResponse('GET /v1/bids', {
    query: { limit: 200 },
    everyMs: pollIntervalMs,
  })
  if (!value)
    return (
      <Card title="Bids">
        <Pending error={error} />
      </Card>
    )
  const { calls, total, won, lost, refused, sinceEpochMs } = value
  const rows = [
    ...calls.filter(({ outcome }) => outcome === 'open').slice(0, openMax),
    ...calls.filter(({ outcome }) => outcome !== 'open').slice(0, decidedMax),
  ]
  const counts = { open: total - won - lost - refused, won, lost, refused }
  const summary = Object.entries(counts).map(([name, count]) => `${grouped(count)} ${name}`)
  return (
    <Card
      title="Bids"
      subtitle={
        sinceEpochMs !== undefined &&
        `Since ${clockText(sinceEpochMs)}: ${summary.join(', ')}. Open and recent bids are listed.`
      }
      flush
    >
      {rows.length === 0 ? (
        <Empty title="No calls for bids" icon="chart">
          No other site has requested a bid since the daemon started.
        </Empty>
      ) : (
        <Table label="bids" columns={columns} rows={rows} keyOf={(row) => rows.indexOf(row)} />
      )}
    </Card>
  )
}

const outcomes: Readonly<Record<CallRow['outcome'], readonly [string, Tone, IconName]>> = {
  open: ['Open', 'busy', 'clock'],
  won: ['Won', 'good', 'check'],
  lost: ['Lost', 'neutral', 'cross'],
  expired: ['Expired', 'neutral', 'clock'],
  refused: ['Refused', 'warn', 'stop'],
}

const columns: readonly Column<CallRow>[] = [
  { title: 'Site', cell: ({ home }) => <b>{home}</b> },
  { title: 'Time', cell: ({ epochMs }) => clockText(epochMs) },
  {
    title: 'Requested',
    cell: ({ tasks, cores, gpus, walltimeSeconds, startEpochMs }) =>
      `${grouped(tasks)} × ${plural(cores, 'core')}${gpus > 0 ? `, ${plural(gpus, 'GPU')}` : ''}, ` +
      formatDuration(walltimeSeconds) +
      (startEpochMs === undefined ? '' : ` from ${clockText(startEpochMs)}`),
  },
  {
    title: 'Max per task (cr)',
    number: true,
    cell: ({ taskPrice }) => taskPrice !== undefined && <Money amount={taskPrice} />,
  },
  {
    title: 'Outcome',
    cell({ outcome }) {
      const [label, tone, icon] = outcomes[outcome]
      return (
        <Badge tone={tone} icon={icon}>
          {label}
        </Badge>
      )
    },
  },
  { title: 'Details', wide: true, cell: (call) => sentence(detailsOf(call)) },
]

function detailsOf({ outcome, wonTasks = 0, refusal, trouble, times }: CallRow): string {
  return [
    outcome === 'won' && `${plural(wonTasks, 'task')} received`,
    outcome === 'expired' && 'no response from the site',
    refusal?.detail,
    trouble && `pricing program: ${trouble}`,
    times > 1 && `${grouped(times)} times`,
  ]
    .filter(Boolean)
    .join('; ')
}

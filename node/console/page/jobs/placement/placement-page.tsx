// The placement tab of a job: a summary of where its tasks were placed and why, then each site's
// response in each round.

import { useState } from 'preact/hooks'
import type { JobDetail, WhyResponse, WhyRow } from '../../../../../protocol/api/jobs.ts'
import { noRoundYetText } from '../../../../../protocol/api/text/scheduling-text.ts'
import { reasonPhrase } from '../../../../../protocol/base/standard-names.ts'
import { formatDuration } from '../../../../../protocol/base/units.ts'
import { allocatedText } from '../../../../../protocol/rules/market/allocation-unit.ts'
import { toMoveText } from '../../../../../protocol/rules/market/locality/transfer-text.ts'
import { Money, Table, type Column } from '../../shared/components.tsx'
import { Button } from '../../shared/controls.tsx'
import {
  age,
  capitalized,
  clockText,
  credits,
  grouped,
  plain,
  plural,
  sentence,
} from '../../shared/format.ts'
import type { Rendered, Tone } from '../../shared/html.ts'
import { Card } from '../../shared/layout.tsx'
import { useResponse } from '../../shared/live.ts'
import { Badge, Banner, Empty, Pending } from '../../shared/status.tsx'
import { describeRound } from './placement-text.ts'
import { policyRows, type PolicyRow } from './policies.ts'

type Round = WhyResponse['rounds'][number]

export function Why({ job }: { job: JobDetail }): Rendered {
  const { value, error } = useResponse('GET /v1/jobs/:id/why', { id: job.job })
  if (!value) return <Pending error={error} />
  const [last, ...earlier] = value.rounds.toReversed()
  if (!last) {
    return (
      <Empty title="No bids have been requested" icon="clock">
        {value.scheduling
          ? `${capitalized(noRoundYetText)}.`
          : job.native
            ? "The job was submitted to the home's scheduler, and no task has left it."
            : job.endedEpochMs === undefined
              ? 'The job is pending only for the reason shown above.'
              : 'The job ended before it was offered to any site.'}
      </Empty>
    )
  }
  return (
    <>
      <Banner>{describeRound(last, laterOf(job, value))}</Banner>
      {(value.givenBack ?? [])
        .filter(({ words: response }) => response !== '')
        .slice(-5)
        .map((one) => (
          <Banner tone="warn" title={`Returned by ${one.site} at ${clockText(one.epochMs)}`}>
            {capitalized(sentence(one.words))}
          </Banner>
        ))}
      <RoundOf round={last} />
      {earlier.length > 0 && <Earlier rounds={earlier} />}
    </>
  )
}

/** Counts the tasks beyond the first round's slots, which started as earlier tasks finished. */
function laterOf({ tasks: { total, waiting } }: JobDetail, { rounds }: WhyResponse): number {
  const [first, ...more] = rounds
  if (!first || more.length > 0) return 0
  const awarded = first.rows.reduce((sum, { awardedTasks = 0 }) => sum + awardedTasks, 0)
  return awarded === 0 ? 0 : Math.max(0, total - waiting - awarded)
}

/** Collapses earlier rounds, because a long-pending job has many similar ones. */
function Earlier({ rounds }: { rounds: readonly Round[] }): Rendered {
  const [isOpen, setOpen] = useState(false)
  if (isOpen) {
    return rounds.flatMap((round) => <RoundOf key={round.round} round={round} />)
  }
  return (
    <Button onClick={() => setOpen(true)}>Show {plural(rounds.length, 'earlier round')}</Button>
  )
}

const verdicts: Readonly<Record<WhyRow['verdict'], readonly [string, Tone]>> = {
  bid: ['Bid', 'neutral'],
  refused: ['Refused', 'warn'],
  unfit: ['Not eligible', 'neutral'],
  silent: ['No response', 'warn'],
  not_asked: ['Not contacted', 'neutral'],
  late: ['Too late', 'warn'],
}

const inSeconds = (seconds: number | undefined): string | undefined =>
  seconds === undefined ? undefined : seconds <= 0 ? 'now' : formatDuration(seconds)

const tasksText = (count: number | undefined): string | undefined =>
  count === undefined ? undefined : plural(count, 'task')

const site: Column<WhyRow> = { title: 'Site', cell: (row) => <b>{row.site}</b> }
const response: Column<WhyRow> = {
  title: 'Response',
  cell: ({ verdict, awardedTasks = 0, copies }) => {
    if (copies)
      return <Badge tone="neutral">{copies === 1 ? 'Sibling' : `${copies} siblings`}</Badge>
    const [label, tone] = awardedTasks > 0 ? (['Awarded', 'good'] as const) : verdicts[verdict]
    return <Badge tone={tone}>{label}</Badge>
  },
}
const offers: readonly Column<WhyRow>[] = [
  { title: 'Can start', number: true, cell: ({ slots }) => tasksText(slots) },
  { title: 'Can queue', number: true, cell: ({ queueSlots }) => tasksText(queueSlots) },
  {
    title: 'Max per task (cr)',
    number: true,
    cell: ({ taskPrice }) => taskPrice && credits(taskPrice),
  },
  {
    title: 'Offered wait',
    number: true,
    cell: ({ slots, startInSeconds: seconds }) =>
      slots === 0 && !seconds ? 'unknown' : seconds === 0 ? 'none' : inSeconds(seconds),
  },
  { title: 'Done in', number: true, cell: (row) => inSeconds(row.completionInSeconds) },
  {
    title: 'Tasks awarded',
    number: true,
    cell: ({ awardedTasks }) => awardedTasks && grouped(awardedTasks),
  },
]
const toMove: Column<WhyRow> = {
  title: 'To transfer',
  number: true,
  cell: (row) => row.transferBytes !== undefined && toMoveText(row),
}
const reason: Column<WhyRow> = {
  title: 'Reason',
  wide: true,
  cell: ({ detail, noticeSeconds, allocated }) =>
    detail
      ? capitalized(sentence(detail))
      : [
          noticeSeconds !== undefined && `Interruptible, ${formatDuration(noticeSeconds)} notice`,
          allocated && capitalized(allocatedText(allocated)),
        ]
          .filter(Boolean)
          .join('. ') || false,
}

function RoundOf({ round }: { round: Round }): Rendered {
  const unnamed = (round.unnamed ?? [])
    .map((one) => `${plural(one.sites, 'other site')}: ${plain(reasonPhrase(one.reason))}`)
    .join(', ')
  const title = `Round ${round.round}${round.isRevision ? ': search for an earlier start' : ''}`
  const at = round.closedEpochMs ?? round.openedEpochMs
  const hasBids = round.rows.some(({ verdict }) => verdict === 'bid')
  const transfer = round.rows.some((row) => row.transferBytes !== undefined) ? [toMove] : []
  return (
    <>
      <Card
        title={title}
        subtitle={`${hasBids ? 'Bids' : 'Responses'} as of ${clockText(at)} (${age(at)} ago), policy ${round.policy}. They are not updated.`}
        flush
      >
        <Table
          label={title}
          rows={round.rows}
          columns={[site, response, ...(hasBids ? [...transfer, ...offers] : []), reason]}
          keyOf={(row) => row.site}
        />
        {unnamed !== '' && <p class="note">{unnamed}</p>}
      </Card>
      <Policies round={round} />
    </>
  )
}

const policyColumns: readonly Column<PolicyRow>[] = [
  { title: 'Policy', cell: ({ policy, isOwn }) => (isOwn ? <b>{policy}</b> : policy) },
  {
    title: 'Max total cost (cr)',
    number: true,
    cell: ({ price }) => (price === undefined ? '' : <Money amount={price} />),
  },
  { title: 'Done in', number: true, cell: ({ seconds }) => inSeconds(seconds) },
  {
    title: 'Awarded to',
    wide: true,
    cell: ({ sites }) =>
      sites.map(({ site: name, tasks }) => `${name} (${plural(tasks, 'task')})`).join(', '),
  },
]

function Policies({ round }: { round: Round }): Rendered {
  const rows = policyRows(round)
  const label = 'The same bids under other policies'
  return rows.length === 0 ? (
    <span />
  ) : (
    <Card title={label} flush>
      <Table label={label} columns={policyColumns} rows={rows} keyOf={({ policy }) => policy} />
    </Card>
  )
}

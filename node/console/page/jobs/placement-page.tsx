// The placement tab of a job: a summary of where its tasks were placed and why, then each site's
// response in each round.

import { useState } from 'preact/hooks'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { toMoveText } from '../../../../protocol/rules/market/locality/transfer-text.ts'
import type { JobDetail, WhyResponse, WhyRow } from '../../../http/api/jobs.ts'
import { Money, Refusal, Table, type Column } from '../shared/components.tsx'
import { clockText, credits, plain, plural, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { describeRound } from './placement-text.ts'
import { policyRows, type PolicyRow } from './policies.ts'

type Round = WhyResponse['rounds'][number]

export function Why({ job }: { job: JobDetail }): Shown {
  const { value, error } = useResponse<WhyResponse>(`v1/jobs/${job.job}/why`)
  if (error) return <Refusal error={error} />
  if (!value) return <span />
  const [last, ...earlier] = value.rounds.toReversed()
  return (
    <>
      <p class="answer">
        {last
          ? describeRound(last, laterOf(job, value))
          : 'No bids have been requested yet. The job is pending only for the reason shown above.'}
      </p>
      {(value.givenBack ?? [])
        .filter(({ words: response }) => response !== '')
        .slice(-5)
        .map((one) => (
          <p class="note">
            returned by {one.site} at {clockText(one.epochMs)}: {sentence(one.words)}
          </p>
        ))}
      {last && <RoundOf round={last} />}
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
function Earlier({ rounds }: { rounds: readonly Round[] }): Shown {
  const [isOpen, setOpen] = useState(false)
  if (isOpen) {
    return rounds.flatMap((round) => <RoundOf key={round.round} round={round} />)
  }
  return (
    <p class="more">
      <button type="button" class="link" onClick={() => setOpen(true)}>
        {plural(rounds.length, 'earlier round')}
      </button>
    </p>
  )
}

const verdicts: Readonly<Record<WhyRow['verdict'], string>> = {
  bid: 'bid',
  refused: 'refused',
  unfit: 'not eligible',
  silent: 'no response',
  not_asked: 'not contacted',
  late: 'responded too late',
}

const inSeconds = (seconds: number | undefined): string =>
  seconds === undefined ? '' : seconds <= 0 ? 'now' : formatDuration(seconds)

const site: Column<WhyRow> = { title: 'site', cell: (row) => row.site }
const offers: readonly Column<WhyRow>[] = [
  { title: 'slots', number: true, cell: ({ slots }) => slots ?? '' },
  {
    title: 'price per task',
    number: true,
    cell: ({ taskPrice }) => (taskPrice === undefined ? '' : credits(taskPrice)),
  },
  { title: 'start', number: true, cell: ({ startInSeconds }) => inSeconds(startInSeconds) },
  { title: 'completion', number: true, cell: (row) => inSeconds(row.completionInSeconds) },
  { title: 'awarded', number: true, cell: ({ awardedTasks }) => awardedTasks ?? '' },
]
const toMove: Column<WhyRow> = {
  title: 'to move',
  number: true,
  cell: (row) => (row.transferBytes === undefined ? '' : toMoveText(row)),
}
const response: Column<WhyRow> = {
  title: 'response',
  wide: true,
  cell: ({ verdict, detail }) => `${verdicts[verdict]}${detail ? `: ${sentence(detail)}` : ''}`,
}

function RoundOf({ round }: { round: Round }): Shown {
  const unnamed = (round.unnamed ?? [])
    .map(({ reason, sites }) => `${plural(sites, 'other site')}: ${plain(reason)}`)
    .join(', ')
  const label = `round ${round.round}, ${clockText(round.openedEpochMs)}, policy ${round.policy}`
  const hasBids = round.rows.some(({ verdict }) => verdict === 'bid')
  const transfer = round.rows.some((row) => row.transferBytes !== undefined) ? [toMove] : []
  return (
    <>
      <h2>{label}</h2>
      <Table
        label={label}
        rows={round.rows}
        columns={hasBids ? [site, ...transfer, ...offers, response] : [site, response]}
        keyOf={(row: WhyRow) => row.site}
      />
      {unnamed !== '' && <p class="note">{unnamed}</p>}
      <Policies round={round} />
    </>
  )
}

const policyColumns: readonly Column<PolicyRow>[] = [
  { title: 'policy', cell: ({ policy, isOwn }) => (isOwn ? <b>{policy}</b> : policy) },
  {
    title: 'max total cost',
    number: true,
    cell: ({ price }) => (price === undefined ? '' : <Money amount={price} />),
  },
  { title: 'completion', number: true, cell: ({ seconds }) => inSeconds(seconds) },
  {
    title: 'awarded to',
    wide: true,
    cell: ({ sites }) => sites.map(({ site: name, tasks }) => `${name} ${tasks}`).join(', '),
  },
]

function Policies({ round }: { round: Round }): Shown {
  const rows = policyRows(round)
  const label = 'the same bids under other policies'
  return rows.length === 0 ? (
    <span />
  ) : (
    <>
      <h2>{label}</h2>
      <Table
        label={label}
        columns={policyColumns}
        rows={rows}
        keyOf={({ policy }: PolicyRow) => policy}
      />
    </>
  )
}

// Why the tasks of a job are where they are, or nowhere: the answer in a sentence, then what each
// site said in each round.

import { useState } from 'preact/hooks'
import { formatDuration } from '../../../../protocol/base/units.ts'
import type { JobDetail, WhyResponse, WhyRow } from '../../../http/api/jobs.ts'
import { Money, Refusal, Table, type Column } from '../shared/components.tsx'
import { clockText, credits, plain, plural, sentence } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useAnswer } from '../shared/live.ts'
import { policyRows, type PolicyRow } from './policies.ts'
import { answerOf } from './why-text.ts'

type Round = WhyResponse['rounds'][number]

export function Why({ job }: { job: JobDetail }): Shown {
  const { value, error } = useAnswer<WhyResponse>(`v1/jobs/${job.job}/why`)
  if (error) return <Refusal error={error} />
  if (!value) return <span />
  const [last, ...earlier] = value.rounds.toReversed()
  return (
    <>
      <p class="answer">
        {last
          ? answerOf(last, laterOf(job, value))
          : 'No site was asked yet. What is said above is all that it waits for.'}
      </p>
      {(value.givenBack ?? [])
        .filter(({ words }) => words !== '')
        .slice(-5)
        .map((one) => (
          <p class="note">
            given back by {one.site} at {clockText(one.epochMs)}: {sentence(one.words)}
          </p>
        ))}
      {last && <RoundOf round={last} />}
      {earlier.length > 0 && <Earlier rounds={earlier} />}
    </>
  )
}

/** Tasks beyond the slots of the first round: they followed where others had ended. */
function laterOf({ tasks: { total, waiting } }: JobDetail, { rounds }: WhyResponse): number {
  const [first, ...more] = rounds
  if (!first || more.length > 0) return 0
  const got = first.rows.reduce((sum, { awardedTasks = 0 }) => sum + awardedTasks, 0)
  return got === 0 ? 0 : Math.max(0, total - waiting - got)
}

/** A job that waits for long has many rounds, most of them alike. */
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
  bid: 'bids',
  refused: 'refuses',
  unfit: 'does not fit',
  silent: 'did not answer',
  not_asked: 'was not asked',
  late: 'answered too late',
}

const inSeconds = (seconds: number | undefined): string =>
  seconds === undefined ? '' : seconds <= 0 ? 'now' : formatDuration(seconds)

const site: Column<WhyRow> = { title: 'site', cell: (row) => row.site }
const offers: readonly Column<WhyRow>[] = [
  { title: 'slots', number: true, cell: ({ slots }) => slots ?? '' },
  {
    title: 'a task',
    number: true,
    cell: ({ taskPrice }) => (taskPrice === undefined ? '' : credits(taskPrice)),
  },
  { title: 'start', number: true, cell: ({ startInSeconds }) => inSeconds(startInSeconds) },
  { title: 'done in', number: true, cell: (row) => inSeconds(row.completionInSeconds) },
  { title: 'got', number: true, cell: ({ awardedTasks }) => awardedTasks ?? '' },
]
const words: Column<WhyRow> = {
  title: 'answer',
  wide: true,
  cell: ({ verdict, detail }) => `${verdicts[verdict]}${detail ? `: ${sentence(detail)}` : ''}`,
}

function RoundOf({ round }: { round: Round }): Shown {
  const unnamed = (round.unnamed ?? [])
    .map(({ reason, sites }) => `${plural(sites, 'other site')}: ${plain(reason)}`)
    .join(', ')
  const label = `round ${round.round}, ${clockText(round.openedEpochMs)}, policy ${round.policy}`
  const hasBids = round.rows.some(({ verdict }) => verdict === 'bid')
  return (
    <>
      <h2>{label}</h2>
      <Table
        label={label}
        rows={round.rows}
        columns={hasBids ? [site, ...offers, words] : [site, words]}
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
    title: 'all tasks, at most',
    number: true,
    cell: ({ price }) => (price === undefined ? '' : <Money amount={price} />),
  },
  { title: 'done in', number: true, cell: ({ seconds }) => inSeconds(seconds) },
  {
    title: 'who gets them',
    wide: true,
    cell: ({ sites }) => sites.map(({ site: name, tasks }) => `${name} ${tasks}`).join(', '),
  },
]

function Policies({ round }: { round: Round }): Shown {
  const rows = policyRows(round)
  const label = 'the same bids by other policies'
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

// Explains the outcome of a round: which site won and why, which others were awarded tasks, or why
// none was.

import type { WhyResponse, WhyRow } from '../../../../../protocol/api/jobs.ts'
import { revisionText } from '../../../../../protocol/api/text/scheduling-text.ts'
import { copiesText } from '../../../../../protocol/api/text/start-text.ts'
import { credits, grouped, plural } from '../../shared/format.ts'

/** @param later the number of tasks that followed the first ones as slots became free */
export function describeRound(
  { rows, policy, closedEpochMs, isRevision }: WhyResponse['rounds'][number],
  later = 0,
): string {
  const copies = copiesText(rows)
  if (copies !== undefined) {
    const sites = rows.filter(({ awardedTasks }) => awardedTasks).map(({ site }) => site)
    return `${sites.length > 0 ? `The job was queued at ${sites.join(' and ')}. ` : ''}${copies}.`
  }
  if (isRevision) return `The latest round ${revisionText}.`
  const bids = rows.filter(({ verdict }) => verdict === 'bid')
  if (closedEpochMs === undefined) {
    return `Waiting for bids from ${plural(rows.length, 'site')}.`
  }
  const won = bids
    .filter(({ awardedTasks = 0 }) => awardedTasks > 0)
    .toSorted((one, other) => (one.rank ?? Infinity) - (other.rank ?? Infinity))
  const [best, ...more] = won
  if (!best) {
    return bids.length > 0
      ? `${plural(bids.length, 'site')} bid, but no task was awarded. See the reasons below.`
      : 'No site could accept a task. See the reasons below.'
  }
  const others = bids.filter((one) => one !== best)
  const price = priceOf(best)
  const why =
    others.length === 0
      ? `it was the only bidder${price}`
      : others.every((other) => isEqual(best, other))
        ? `${others.length === 1 ? 'both' : 'all'} bids were equal${price}`
        : isLeast(best, others, 'completionInSeconds')
          ? `it would finish first${price}`
          : !isLeast(best, others, 'taskPrice')
            ? `it ranked first under the policy ${policy}${price}`
            : best.taskPrice === '0'
              ? 'it is free of charge'
              : `it is the cheapest${price}`
  const all = won.reduce((sum, { awardedTasks = 0 }) => sum + awardedTasks, 0)
  const awarded = best.awardedTasks ?? 0
  const followed =
    later === 0
      ? ''
      : ` ${plural(later, 'more task')} followed when ${later === 1 ? 'a slot' : 'slots'} ` +
        'became free.'
  if (more.length === 0) {
    const what =
      all === 1
        ? `the ${later > 0 ? 'first ' : ''}task`
        : `${later > 0 ? 'the first' : 'all'} ${grouped(all)} tasks`
    return `${best.site} was awarded ${what}: ${why}.${followed}`
  }
  const [second] = more
  const rest =
    more.length === 1
      ? `${second!.site} was awarded the other ${grouped(all - awarded)}${priceOf(second!)}`
      : `${more.length} other sites were awarded the rest`
  const { slots = 0, queueSlots = 0 } = best
  const capacityNote =
    awarded === slots || awarded === slots + queueSlots ? ', its full capacity' : ''
  const of = `${later > 0 ? 'the first ' : ''}${plural(all, 'task')}`
  return `${best.site} was awarded ${grouped(awarded)} of ${of}${capacityNote}: ${why}. ${rest}.${followed}`
}

function priceOf({ taskPrice }: WhyRow): string {
  return taskPrice === undefined
    ? ''
    : taskPrice === '0'
      ? ', free of charge'
      : `, at most ${credits(taskPrice)} cr per task`
}

const isEqual = (one: WhyRow, other: WhyRow): boolean =>
  one.completionInSeconds === other.completionInSeconds && one.taskPrice === other.taskPrice

function isLeast(
  one: WhyRow,
  others: readonly WhyRow[],
  what: 'completionInSeconds' | 'taskPrice',
): boolean {
  return others.every((other) => Number(one[what] ?? Infinity) < Number(other[what] ?? 0))
}

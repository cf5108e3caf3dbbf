// What decided a round, in words: who is best and by what, who else got tasks, or what kept
// everybody away.

import type { WhyResponse, WhyRow } from '../../../http/api/jobs.ts'
import { credits, grouped, plural } from '../shared/format.ts'

/** @param later so many tasks followed the first ones when slots were free */
export function answerOf(
  { rows, policy, closedEpochMs }: WhyResponse['rounds'][number],
  later = 0,
): string {
  const bids = rows.filter(({ verdict }) => verdict === 'bid')
  if (closedEpochMs === undefined) {
    return `${plural(rows.length, 'site')} were asked, and have a moment left to answer.`
  }
  const won = bids
    .filter(({ awardedTasks = 0 }) => awardedTasks > 0)
    .toSorted((one, other) => (one.rank ?? Infinity) - (other.rank ?? Infinity))
  const [best, ...more] = won
  if (!best) {
    return bids.length > 0
      ? `${plural(bids.length, 'site')} made an offer, and none got a task: see below why.`
      : 'No site could take a task. Each says below what kept it.'
  }
  const others = bids.filter((one) => one !== best)
  const price = priceOf(best)
  const why =
    others.length === 0
      ? `it was the only one that made an offer${price}`
      : others.every((other) => isEqual(best, other))
        ? `${others.length === 1 ? 'both' : 'all'} bids were equal${price}`
        : isLeast(best, others, 'completionInSeconds')
          ? `it would be done first${price}`
          : !isLeast(best, others, 'taskPrice')
            ? `it was the best by the policy ${policy}${price}`
            : best.taskPrice === '0'
              ? 'it costs nothing'
              : `it costs the least${price}`
  const all = won.reduce((sum, { awardedTasks = 0 }) => sum + awardedTasks, 0)
  const got = best.awardedTasks ?? 0
  const followed =
    later === 0
      ? ''
      : ` ${plural(later, 'more task')} followed when ${
          later === 1 ? 'a slot was' : 'slots were'
        } free.`
  if (more.length === 0) {
    const what =
      all === 1
        ? `the ${later > 0 ? 'first ' : ''}task`
        : `${later > 0 ? 'the first' : 'all'} ${grouped(all)} tasks`
    return `${best.site} got ${what}: ${why}.${followed}`
  }
  const [second] = more
  const rest =
    more.length === 1
      ? `${second!.site} got the other ${grouped(all - got)}${priceOf(second!)}`
      : `${more.length} other sites got the rest`
  const { slots = 0, queueSlots = 0 } = best
  const room = got === slots || got === slots + queueSlots ? ', all that it had room for' : ''
  const of = `${later > 0 ? 'the first ' : ''}${plural(all, 'task')}`
  return `${best.site} got ${grouped(got)} of ${of}${room}: ${why}. ${rest}.${followed}`
}

function priceOf({ taskPrice }: WhyRow): string {
  return taskPrice === undefined
    ? ''
    : taskPrice === '0'
      ? ', for nothing'
      : `, for at most ${credits(taskPrice)} cr each`
}

const isEqual = (one: WhyRow, other: WhyRow): boolean =>
  one.completionInSeconds === other.completionInSeconds && one.taskPrice === other.taskPrice

function isLeast(
  one: WhyRow,
  others: readonly WhyRow[],
  what: 'completionInSeconds' | 'taskPrice',
): boolean {
  return others.every((other) => Number(one[what] ?? Infinity) < Number(other[what] ?? Infinity))
}

// The words of the pages about sites: how they are, the command that lists them, and what an
// administrator does for the whole site.

import type {
  DrainPreview,
  PromisesRow,
  QueuePage,
  QueueRow,
  TodayResponse,
} from '../../../http/api/console.ts'
import type { OfferRow } from '../../../http/api/jobs.ts'
import type { ReloadResponse } from '../../../http/api/site.ts'
import {
  clockText,
  credits,
  grouped,
  hundredths,
  plain,
  plural,
  sentence,
} from '../shared/format.ts'
import { commandWord } from '../shared/shell-quote.ts'

export function drainWords({
  running,
  queued,
  waiting,
  lastEndEpochMs,
}: DrainPreview): readonly string[] {
  const until =
    lastEndEpochMs === undefined
      ? ''
      : `, ${running === 1 ? '' : 'the last '}until ${clockText(lastEndEpochMs)} at the latest`
  const goOn = (count: number): string => (count === 1 ? 'goes on' : 'go on')
  return [
    running === 0 ? 'No task runs here.' : `${plural(running, 'task')} ${goOn(running)}${until}.`,
    ...(queued === 0
      ? []
      : [`${plural(queued, 'task')} in the scheduler's queue ${goOn(queued)}, too.`]),
    ...(waiting === 0
      ? []
      : [
          `${plural(waiting, 'waiting task')} of your own users ${
            waiting === 1 ? 'goes' : 'go'
          } to other sites, or ${waiting === 1 ? 'waits' : 'wait'}.`,
        ]),
    'Nothing new begins here. Your users can hand in jobs as before; they run elsewhere.',
  ]
}

export function reloadWords({ live, restart }: ReloadResponse): string {
  const parts = [
    ...(live.length > 0 ? [`Counts now: ${live.join(', ')}.`] : []),
    ...(restart.length > 0
      ? [`Counts when the node is started again: ${restart.join(', ')}.`]
      : []),
  ]
  return parts.length === 0 ? 'Nothing has changed in the config.' : parts.join(' ')
}

/** @param where an expression; '' for all sites */
export function offersCommand(where: string): string {
  return `gridnode offers${where === '' ? '' : ` --where ${commandWord(where)}`}`
}

/**
 * What keeps work from a site. One that is drained says that it takes tasks of no core, and so does
 * one that has guests later.
 */
export function stateWord({
  own,
  frozen,
  up,
  guestsFromEpochMs: from,
  coresPerTaskMax,
}: OfferRow): string | undefined {
  if (frozen) return 'frozen'
  if (!own && !up) return 'down'
  if (from !== undefined) return `from ${clockText(from)}`
  return coresPerTaskMax === 0 ? 'drained' : undefined
}

/** Of its gridnode. Sites tell it since 0.2.0. */
export function versionOf({ attributes }: Pick<OfferRow, 'attributes'>): string {
  return String(attributes['gridnode_version'] ?? 'before 0.2.0')
}

/** How many they are, and who runs another version than this site. */
export function membersWords(
  own: string | undefined,
  others: readonly { readonly site: string; readonly version: string }[],
): string {
  const members = `This site and ${
    others.length === 1 ? 'one other' : `${grouped(others.length)} others`
  } are members.`
  if (own === undefined) return members
  const different = others.filter(({ version }) => version !== own && version !== '?')
  const [first] = different
  if (!first) return `${members} All of them run gridnode ${plain(own)}.`
  return `${members} This site runs gridnode ${plain(own)}, ${
    different.length === 1
      ? `${first.site} ${plain(first.version)}`
      : `${grouped(different.length)} others do not`
  }.`
}

/** `0.3 s`: how long a scheduler took. The unit stays with its number. */
export function secondsText(seconds: number): string {
  const number =
    seconds < 0.1 ? '0.1' : seconds < 10 ? seconds.toFixed(1) : grouped(Math.ceil(seconds))
  return `${number}\u00a0s`
}

/** What there was since midnight, UTC, as the ledger counts its days. */
export function todayWords(today: Omit<TodayResponse, 'points'>): string {
  const { fromEpochMs, earned, spent, tasksOwn, tasksOfOthers, tasksLost } = today
  const midnight = clockText(fromEpochMs)
  const here = midnight.endsWith('00:00') ? '' : `, ${midnight} here`
  return [
    `(since 00:00 UTC${here}): earned ${hundredths(earned)}, spent ${hundredths(spent)} cr`,
    `${plural(tasksOwn, 'task')} for us, ${grouped(tasksOfOthers)} for others`,
    ...(tasksLost === 0 ? [] : [`${grouped(tasksLost)} lost with their hosts`]),
  ].join(' · ')
}

/** How much waits, and how much of it only for its hour. */
export function queueWords({ jobs, rows }: QueuePage): string {
  if (jobs === 0) return 'No job waits for a place.'
  const tasks = rows.reduce((sum, row) => sum + row.tasks, 0)
  const closed = rows.filter(({ opensEpochMs }) => opensEpochMs !== undefined).length
  const within = rows.length < jobs ? ` in the first ${rows.length}` : ''
  return `${plural(jobs, 'job')} ${jobs === 1 ? 'waits' : 'wait'} with ${plural(tasks, 'task')}${
    within
  }${closed === 0 ? '' : `, ${grouped(closed)} of the jobs until the queue opens`}.`
}

/** What a job in the queue waits for. */
export function goesWhen({ note, queue, opensEpochMs }: QueueRow): string {
  return opensEpochMs === undefined
    ? sentence(note)
    : `${clockText(opensEpochMs)}, when queue ${plain(queue ?? '')} opens`
}

/** `640 = 200 user + 440 waited`: what counts nothing is left out. */
export function pointsText({ points = 0, parts }: QueueRow): string {
  if (!parts) return ''
  const { queue, owner, waited, priority, used } = parts
  const sum = Object.entries({ queue, user: owner, waited, wish: priority, used: -used }).filter(
    ([, value]) => value !== 0,
  )
  const [only] = sum
  // A sum of one number would say it twice.
  if (only && sum.length === 1) return `${grouped(points)} (${only[0]})`
  const text = sum.map(
    ([name, value], at) =>
      `${value < 0 ? '− ' : at > 0 ? '+ ' : ''}${grouped(Math.abs(value))} ${name}`,
  )
  return `${grouped(points)}${text.length > 0 ? ` = ${text.join(' ')}` : ''}`
}

/** How a site has kept its word to this one. */
export function promisesText({ standing, tasks, accepted, refused }: PromisesRow): string {
  if (standing === 0) return 'There is proof that it lied. It is not asked for bids.'
  // Two sites that have compared their accounts forget the holds before that.
  if (tasks === 0) {
    return (
      'No work is left to judge its word by: it did none for this site, or the accounts were ' +
      'compared since.'
    )
  }
  const less =
    refused === '0' ? 'as agreed' : `after ${credits(refused)} cr was taken off its claims`
  const ran = `${plural(tasks, 'task')} for this site, for ${credits(accepted)} cr`
  return (
    `Lately it ran ${ran}, ${less}. That gives it ${standing} of 1000 for keeping its word; ` +
    'a stranger has 500.'
  )
}

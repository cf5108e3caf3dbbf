// Formats the text of the site pages: site states, queue summaries, the results of administrative
// actions, and the equivalent command.

import type {
  DrainPreview,
  PromisesRow,
  QueuePage,
  QueueRow,
  TodayResponse,
} from '../../../../protocol/api/console.ts'
import type { HealthResponse, Takeover } from '../../../../protocol/api/health.ts'
import type { OfferRow, PeerRow } from '../../../../protocol/api/jobs.ts'
import type { ReloadResponse } from '../../../../protocol/api/site.ts'
import {
  clockText,
  credits,
  grouped,
  hundredths,
  plain,
  plural,
  sentence,
  type Tone,
} from '../shared/format.ts'
import { commandWord } from '../shared/shell-quote.ts'

type Health = Pick<HealthResponse, 'state' | 'findings'>

const isDrained = ({ findings }: Health): boolean =>
  findings.some(({ check }) => check === 'drained')

/** Returns a title such as `Drained. Warning: 2 problems`, or '' if the site is healthy. */
export function healthTitle(health: Health): string {
  const problems = health.findings.filter(({ severity }) => severity !== 'info').length
  const severity = health.state === 'critical' ? 'Critical' : 'Warning'
  return [
    ...(isDrained(health) ? ['Drained'] : []),
    ...(problems > 0 ? [`${severity}: ${plural(problems, 'problem')}`] : []),
  ].join('. ')
}

/** Summarizes the site's health. */
export function healthHeadline(health: Health): { readonly tone: Tone; readonly title: string } {
  const tones = {
    critical: 'bad',
    warning: 'warn',
    ok: isDrained(health) ? 'busy' : 'good',
  } as const
  return { tone: tones[health.state], title: healthTitle(health) || 'No problems found' }
}

export function takeoverText({ epochMs, from, cause }: Takeover): string {
  const why = cause === 'silent' ? 'stopped responding' : 'was stopped'
  return `${clockText(epochMs)}, after ${plain(from)} ${why}`
}

export function describeDrain({
  running,
  queued,
  waiting,
  lastEndEpochMs,
}: DrainPreview): readonly string[] {
  const until =
    lastEndEpochMs === undefined
      ? ''
      : `, ${running === 1 ? '' : 'the last '}until ${clockText(lastEndEpochMs)} at the latest`
  const continues = (count: number): string => (count === 1 ? 'continues' : 'continue')
  return [
    running === 0
      ? 'No tasks are running here.'
      : `${plural(running, 'task')} ${continues(running)}${until}.`,
    ...(queued === 0
      ? []
      : [`${plural(queued, 'task')} in the scheduler's queue also ${continues(queued)}.`]),
    ...(waiting === 0
      ? []
      : [
          `${plural(waiting, 'pending task')} of local users will run at other sites or stay ` +
            'pending.',
        ]),
    'No new tasks start here. Users can still submit jobs, which run at other sites.',
  ]
}

export function describeReload({ live, restart, unknown = [] }: ReloadResponse): string {
  const parts = [
    ...(live.length > 0 ? [`Applied: ${live.join(', ')}.`] : []),
    ...(restart.length > 0 ? [`Takes effect after a restart: ${restart.join(', ')}.`] : []),
  ]
  if (parts.length === 0) parts.push('The configuration is unchanged.')
  return [...parts, ...unknown.map(({ text }) => text.replace(/[^.?]$/, '$&.'))].join(' ')
}

/** @param where an expression; '' for all sites */
export function offersCommand(where: string): string {
  return `gridnode sites${where === '' ? '' : ` --where ${commandWord(where)}`}`
}

/**
 * Returns why a site accepts no work, if it does not. A drained site advertises 0 cores per task,
 * as does one that accepts guest jobs only later.
 */
export function unavailableReason({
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

export function versionOf({ attributes }: Pick<OfferRow, 'attributes'>): string {
  return String(attributes['gridnode_version'] ?? '?')
}

/** Summarizes the number of members and which of them run a different version. */
export function describeMembers(
  own: string | undefined,
  others: readonly { readonly site: string; readonly version: string }[],
): string {
  const members = `This site and ${
    others.length === 1 ? 'one other' : `${grouped(others.length)} others`
  } are members.`
  if (own === undefined) return members
  const different = others.filter(({ version }) => version !== own && version !== '?')
  const [first] = different
  const all = others.some(({ version }) => version === '?') ? 'whose version is known' : 'of them'
  if (!first) return `${members} All ${all} run gridnode ${plain(own)}.`
  return `${members} This site runs gridnode ${plain(own)}, ${
    different.length === 1
      ? `${first.site} ${plain(first.version)}`
      : `${grouped(different.length)} others do not`
  }.`
}

/** Formats a scheduler's response time, such as `0.3 s`, with a non-breaking space. */
export function secondsText(seconds: number): string {
  const number =
    seconds < 0.1 ? '0.1' : seconds < 10 ? seconds.toFixed(1) : grouped(Math.ceil(seconds))
  return `${number}\u00a0s`
}

/** Summarizes the activity since midnight UTC, when the ledger's day starts. */
export function describeToday(today: Omit<TodayResponse, 'points'>): string {
  const { fromEpochMs, earned, spent, tasksOwn, tasksOfOthers, tasksLost } = today
  const midnight = clockText(fromEpochMs)
  const here = midnight.endsWith('00:00') ? '' : `, ${midnight} local time`
  return [
    `(since 00:00 UTC${here}): earned ${hundredths(earned)} cr, spent ${hundredths(spent)} cr`,
    `${plural(tasksOwn, 'task')} for local users, ${grouped(tasksOfOthers)} for other sites`,
    ...(tasksLost === 0 ? [] : [`${grouped(tasksLost)} lost at their hosts`]),
  ].join(' · ')
}

/** Summarizes the pending jobs, and how many of them wait for their queue to open. */
export function describeQueue({ jobs, rows }: QueuePage): string {
  if (jobs === 0) return 'No jobs are pending.'
  const tasks = rows.reduce((sum, row) => sum + row.tasks, 0)
  const closed = rows.filter(({ opensEpochMs }) => opensEpochMs !== undefined).length
  const within = rows.length < jobs ? ` in the first ${rows.length}` : ''
  return (
    `${plural(jobs, 'pending job')} with ` +
    `${plural(tasks, 'task')}${within}${closed === 0 ? '' : `; ${plural(closed, 'job')} in a closed queue`}.`
  )
}

/** Describes what a pending job is waiting for. */
export function describeStart({ note, queue, opensEpochMs }: QueueRow): string {
  return opensEpochMs === undefined
    ? sentence(note)
    : `${clockText(opensEpochMs)}, when queue ${plain(queue ?? '')} opens`
}

/** Summarizes a site's record as a host for this site, such as `117 tasks, none lost`. */
export function recordText({ standing, finished, lost, refused }: PromisesRow): string {
  if (standing === 0) return 'Proven misbehavior'
  if (finished === 0 && lost === 0) return 'No recent tasks'
  const deducted = refused === '0' ? '' : `, ${hundredths(refused)} cr deducted`
  return `${plural(finished + lost, 'task')}, ${lost === 0 ? 'none' : grouped(lost)} lost${deducted}`
}

/** Describes a site's reliability as observed by this site. */
export function reliabilityText({ standing, tasks, accepted, refused }: PromisesRow): string {
  if (standing === 0)
    return 'There is evidence that this site misbehaved. It is excluded from calls for bids.'
  // Reconciliation between two sites deletes their earlier credit holds.
  if (tasks === 0) {
    return (
      `Its score is ${standing} of 1000, the starting value: it has been paid for no tasks of this ` +
      'site, or none since the accounts were last reconciled.'
    )
  }
  const less =
    refused === '0' ? 'as agreed' : `after ${credits(refused)} cr was deducted from its claims`
  const ran = `${plural(tasks, 'task')} for this site, for ${hundredths(accepted)} cr`
  return (
    `Since the accounts were last reconciled, it ran ${ran}, ${less}. Its score is ${standing} of 1000, which is not a success ` +
    'rate: a new site starts at 500, and the score rises with the value of its accepted work.'
  )
}

/** Describes how the link to a peer is carried. */
export function routeText({ state, route, via }: Pick<PeerRow, 'state' | 'route' | 'via'>): string {
  if (route === undefined) return state === 'idle' ? 'On demand' : 'None'
  return { direct: 'Direct', tunnel: 'Tunnel', relay: `Relay: ${via}` }[route]
}

// Formats notifications as JSON lines and as the text of mail.

import type { Finding } from '../../protocol/api/health.ts'
import { amountText } from '../../protocol/base/amount-text.ts'
import { printable } from '../../protocol/base/printable.ts'
import { formatDuration } from '../../protocol/base/units.ts'
import type { JobNotice } from '../../protocol/machine/model/notice-records.ts'
import { walltimePercentOf } from '../../protocol/rules/jobs/constraints.ts'
import { preemptionText } from '../../protocol/rules/jobs/preemption-text.ts'
import {
  exitCodeAdvice,
  exitCodeText,
  signalOf,
  type TaskReason,
} from '../../protocol/rules/jobs/task-reason.ts'
import { ownerLossText } from '../../protocol/rules/market/lost-work.ts'

/** A health finding that has appeared or been resolved. */
export interface HealthNotice {
  readonly kind: 'health'
  readonly epochMs: number
  readonly isOver: boolean
  readonly finding: Finding
}

/** A job notice with the last output lines of the failed task. */
export interface FailNotice extends JobNotice {
  readonly lines?: string
  /** What to request next time. Only mail includes it. */
  readonly advice?: string
}

export type AnyNotice = FailNotice | HealthNotice

/** Returns an ID that is the same for every attempt, so that recipients can detect duplicates. */
export function noticeId(notice: AnyNotice): string {
  const about =
    notice.kind === 'health'
      ? notice.finding.check
      : notice.allowance
        ? `${notice.job}.allowance`
        : notice.job
  return `${notice.kind}.${about}.${notice.epochMs}`
}

/** Formats one JSON line for the site's hook program. Its keys are a stable interface. */
export function jsonLine(site: string, notice: AnyNotice): string {
  const { kind, epochMs } = notice
  const first = { id: noticeId(notice), kind, site, epochMs }
  if (notice.kind === 'health') {
    const { check, severity, text, todo } = notice.finding
    const state = notice.isOver ? 'over' : 'begun'
    return `${JSON.stringify({ ...first, state, check, severity, text, todo })}\n`
  }
  const { job, name, user, to, state, total, done, failed, cancelled, spent, budget } = notice
  const { allowance, failure, lines = '' } = notice
  return `${JSON.stringify({
    ...first,
    job,
    name,
    user,
    ...(to !== '' && { to }),
    state,
    tasks: { total, done, failed, cancelled },
    spent: String(spent),
    budget: String(budget),
    ...(allowance && {
      allowance: {
        ...allowance,
        spent: String(allowance.spent),
        gets: String(allowance.gets),
      },
    }),
    ...(notice.preempted && { preemptions: notice.preempted.times }),
    ...(notice.lostWork && { lostWork: notice.lostWork }),
    text: sentence(notice),
    ...(notice.rental && { rental: notice.rental, detail: notice.detail }),
    ...(failure && { failure }),
    ...(lines !== '' && { lines }),
  })}\n`
}

export interface Mail {
  readonly subject: string
  readonly body: string
  /** The part of the message ID before the site's name. */
  readonly id: string
  readonly epochMs: number
}

export function mailOf(all: readonly [AnyNotice, ...AnyNotice[]], consoleUrl = ''): Mail {
  const [first] = all
  return {
    subject: all.length > 1 ? `${all.length} job notifications` : subjectOf(first),
    body: all.map((notice) => bodyOf(notice, consoleUrl)).join('\n'),
    id: noticeId(first),
    epochMs: first.epochMs,
  }
}

/** Describes the event, for the subject and for the first sentence. */
function eventOf(notice: JobNotice): readonly [subject: string, sentence: string] {
  const { kind, state, failed, rental } = notice
  if (rental === 'fell_through')
    return ['the rental fell through', 'The rental has fallen through.']
  if (rental === 'incomplete') {
    const others = 'The others run and are charged until you cancel the rental.'
    return ['a machine is missing', `A machine of the rental is not running. ${others}`]
  }
  switch (kind) {
    case 'end':
      return [state, `The job has ended: ${state}.`]
    case 'fail':
      return failed > 0
        ? ['a task failed', 'A task has failed.']
        : [`failed (${state})`, `The job ended without completing: ${state}.`]
    case 'lost':
      return ['work was lost', 'A run was lost because its host was unreachable.']
    case 'budget':
      return ['budget nearly exhausted', "90% of the job's budget is spent."]
    case 'start':
      return ['started', 'The first task has started.']
    case 'ending':
      return ['ends soon', 'The rental ends within 10 minutes. Save your work.']
    case 'stuck':
      return ['cannot be placed', 'No task could be placed for an hour.']
    default: {
      const percent = walltimePercentOf(kind)
      const limit = percent === 100 ? 'its time limit' : `${percent}% of its time limit`
      return [`a task reached ${limit}`, `A task has reached ${limit}.`]
    }
  }
}

const remedies: Readonly<Partial<Record<TaskReason, string>>> = {
  memory: ' Request more memory.',
  walltime: ' Request a longer walltime.',
}

/** The job's note describes its placement, which explains neither a failed task nor a timeout. */
function causeOf({ kind, failure, detail, preempted, lostWork }: JobNotice): string {
  const history =
    (preempted ? `Tasks were ${preemptionText(preempted)}.\n` : '') +
    (lostWork ? `Lost: ${ownerLossText(lostWork)}.\n` : '')
  if (kind === 'lost') return history
  if (!failure) return kind.startsWith('walltime-') ? '' : `${printable(detail)}\n${history}`
  const { task, exitCode = 0 } = failure
  const advice = exitCodeAdvice(exitCode)
  if (advice) return `Task ${task} failed: ${exitCodeText(exitCode)}.\nHint: ${advice}.\n${history}`
  const remedy = (failure.reason && remedies[failure.reason]) ?? ''
  const isSignal = failure.reason === 'exit_code' && signalOf(exitCode)
  const cause = isSignal ? exitCodeText(exitCode) : printable(failure.detail)
  return `Task ${task} failed: ${cause}.${remedy}\n${history}`
}

function subjectOf(notice: AnyNotice): string {
  if (notice.kind === 'health') {
    const { severity, check } = notice.finding
    return notice.isOver ? `resolved: ${check}` : `${severity}: ${check}`
  }
  const { name, job, done, total, allowance } = notice
  if (allowance) return `the allocation of ${printable(allowance.name)} is nearly exhausted`
  const what = eventOf(notice)[0]
  return `${printable(name)} ${notice.number ?? job.slice(0, 4)}: ${what}, ${done} of ${total} tasks done`
}

function sentence(notice: JobNotice): string {
  const { done, total, failed, cancelled, spent, budget } = notice
  const tasks = `${done} of ${total} tasks are done, ${failed} failed, ${cancelled} cancelled`
  const cost = `${amountText(spent)} of ${amountText(budget)} spent`
  if (notice.allowance) {
    const { name, until, spent: used, gets } = notice.allowance
    return (
      `${printable(name)} has spent ${amountText(used)} of an allocation of ` +
      `${amountText(gets)} for the period ending ${until}. This job: ${tasks}; ${cost}.`
    )
  }
  return `${eventOf(notice)[1]} ${tasks}; ${cost}.`
}

function bodyOf(notice: AnyNotice, consoleUrl: string): string {
  if (notice.kind === 'health') {
    const { text, todo, sinceEpochMs } = notice.finding
    const lasted =
      sinceEpochMs === undefined
        ? ''
        : ' after ' +
          `${formatDuration(Math.max(0, Math.floor((notice.epochMs - sinceEpochMs) / 1_000)))}`
    return notice.isOver ? `Resolved${lasted}: ${text}\n` : `${text}\n  ${todo}\n`
  }
  const { job, name, lines = '', advice = '' } = notice
  const sizing = advice && `${advice[0]!.toUpperCase()}${advice.slice(1)}\n`
  const written =
    lines === ''
      ? ''
      : `\nLast lines of output:\n${lines
          .split('\n')
          .map((line) => `  ${printable(line)}\n`)
          .join('')}\n`
  const isUnplaced = notice.kind === 'stuck' || notice.state === 'expired' || notice.rental
  const more = isUnplaced ? 'why' : 'logs'
  const link = consoleUrl === '' ? '' : `  ${consoleUrl}#/jobs/${job}\n`
  // The owner chooses the recipients and the job's name, so the mail must identify the owner.
  const title = `Job ${notice.number ?? job}, ${printable(name)}\nSubmitted by ${notice.user}.`
  return (
    `${title}\n${sentence(notice)}\n${causeOf(notice)}${sizing}${written}` +
    `${link}  gridnode status ${job}\n  gridnode ${more} ${job}\n`
  )
}

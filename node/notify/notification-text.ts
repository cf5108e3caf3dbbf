// Messages for people and programs outside: as lines of JSON, and as mails in plain text. Names of
// jobs are their owners' texts: no line of them gets into a mail's header.

import { printable } from '../../protocol/base/printable.ts'
import { formatCredits, formatDuration } from '../../protocol/base/units.ts'
import type { JobNotice } from '../../protocol/machine/model/notice-records.ts'
import { walltimePercentOf } from '../../protocol/rules/jobs/constraints.ts'
import type { TaskReason } from '../../protocol/rules/jobs/task-reason.ts'
import type { Finding } from '../http/api/health.ts'

/** Something that health has found, or that is over. */
export interface HealthNotice {
  readonly kind: 'health'
  readonly epochMs: number
  readonly isOver: boolean
  readonly finding: Finding
}

/** With the last lines that the task has written. */
export interface FailNotice extends JobNotice {
  readonly lines?: string
}

export type Told = FailNotice | HealthNotice

/** The same for each try, so that who gets it twice knows it. */
export function noticeId(told: Told): string {
  const about =
    told.kind === 'health'
      ? told.finding.check
      : told.allowance
        ? `${told.job}.allowance`
        : told.job
  return `${told.kind}.${about}.${told.epochMs}`
}

/** One line for the site's own program. Its keys keep their meaning. */
export function jsonLine(site: string, told: Told): string {
  const { kind, epochMs } = told
  const first = { id: noticeId(told), kind, site, epochMs }
  if (told.kind === 'health') {
    const { check, severity, text, todo } = told.finding
    const state = told.isOver ? 'over' : 'begun'
    return `${JSON.stringify({ ...first, state, check, severity, text, todo })}\n`
  }
  const { job, name, user, to, state, total, done, failed, cancelled, spent, budget } = told
  const { allowance, failure, lines = '' } = told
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
    text: sentence(told),
    ...(failure && { failure }),
    ...(lines !== '' && { lines }),
  })}\n`
}

/** A whole mail, of one message or of several. */
export function mailText(
  site: string,
  { from, to }: Envelope,
  all: readonly [Told, ...Told[]],
): string {
  const [first] = all
  const subject = all.length > 1 ? `${all.length} messages about jobs` : subjectOf(first)
  const message = { subject, id: noticeId(first), epochMs: first.epochMs }
  return composeMail(site, { from, to }, { ...message, body: all.map(bodyOf).join('\n') })
}

export interface Envelope {
  readonly from: string
  readonly to: readonly string[]
}

export function composeMail(
  site: string,
  { from, to }: Envelope,
  { subject, id, epochMs, body }: Record<'subject' | 'id' | 'body', string> & { epochMs: number },
): string {
  const recipients = to.join(', ')
  const head = [
    `From: ${from}`,
    `To: ${recipients.length <= lineBytesMax - 'To: '.length ? recipients : to.join(',\n ')}`,
    `Subject: ${headerText(`[${site}] ${subject}`)}`,
    `Date: ${new Date(epochMs).toUTCString().replace('GMT', '+0000')}`,
    `Message-ID: <${id}@${site}>`,
    'Auto-Submitted: auto-generated',
    'MIME-Version: 1.0',
    'Content-Type: text/plain; charset=utf-8',
    'Content-Transfer-Encoding: 8bit',
  ]
  return `${head.join('\n')}\n\n${body.split('\n').flatMap(splitLine).join('\n')}`
}

/** RFC 5322, 2.1.1. */
const lineBytesMax = 998

/** Splits between characters, so that each line is valid UTF-8. */
function splitLine(line: string): string[] {
  const lines = ['']
  let bytes = 0
  for (const character of line) {
    const size = Buffer.byteLength(character)
    if (bytes + size > lineBytesMax) {
      lines.push('')
      bytes = 0
    }
    lines[lines.length - 1] += character
    bytes += size
  }
  return lines
}

/** The event, for the subject and for the first sentence. */
function eventOf({ kind, state, failed }: JobNotice): readonly [subject: string, sentence: string] {
  switch (kind) {
    case 'end':
      return [state, `It has ended: ${state}.`]
    case 'fail':
      return failed > 0
        ? ['a task has failed', 'The first of its tasks has failed.']
        : [`it has failed (${state})`, `It has ended without completing: ${state}.`]
    case 'budget':
      return ['its budget is nearly spent', 'Nine tenths of its budget are spent.']
    case 'start':
      return ['it has started', 'The first of its tasks runs.']
    case 'stuck':
      return ['it finds no place', 'None of its tasks has found a place for an hour.']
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
function causeOf({ kind, failure, detail }: JobNotice): string {
  if (!failure) return kind.startsWith('walltime-') ? '' : `${printable(detail)}\n`
  const remedy = (failure.reason && remedies[failure.reason]) ?? ''
  return `Task ${failure.task} failed: ${printable(failure.detail)}.${remedy}\n`
}

function subjectOf(told: Told): string {
  if (told.kind === 'health') {
    const { severity, check } = told.finding
    return told.isOver ? `over: ${check}` : `${severity}: ${check}`
  }
  const { name, job, done, total, allowance } = told
  if (allowance) return `the allowance of ${printable(allowance.name)} is nearly spent`
  const what = eventOf(told)[0]
  return `${printable(name)} ${job.slice(0, 4)}: ${what}, ${done} of ${total} tasks done`
}

function sentence(told: JobNotice): string {
  const { done, total, failed, cancelled, spent, budget } = told
  const tasks = `${done} of ${total} tasks are done, ${failed} failed, ${cancelled} cancelled`
  const money = `${formatCredits(spent)} of ${formatCredits(budget)} spent`
  if (told.allowance) {
    const { name, until, spent: used, gets } = told.allowance
    return (
      `${formatCredits(used)} of the ${formatCredits(gets)} that ${printable(name)} pays ` +
      `with until the end of ${until} are spent. Of this job ${tasks}; ${money}.`
    )
  }
  return `${eventOf(told)[1]} ${tasks}; ${money}.`
}

function bodyOf(told: Told): string {
  if (told.kind === 'health') {
    const { text, todo, sinceEpochMs } = told.finding
    const lasted =
      sinceEpochMs === undefined
        ? ''
        : `, after ${formatDuration(Math.max(0, Math.floor((told.epochMs - sinceEpochMs) / 1_000)))}`
    return told.isOver ? `It is over${lasted}: ${text}\n` : `${text}\n  ${todo}\n`
  }
  const { job, name, lines = '' } = told
  const written =
    lines === ''
      ? ''
      : `\nIts last lines:\n${lines
          .split('\n')
          .map((line) => `  ${printable(line)}\n`)
          .join('')}\n`
  const more = told.kind === 'stuck' || told.state === 'expired' ? 'why' : 'logs'
  // The owner chooses the recipients and the job's name, so the mail must identify the owner.
  const title = `Job ${job}, ${printable(name)}\nSubmitted by ${told.user}.`
  return (
    `${title}\n${sentence(told)}\n${causeOf(told)}${written}` +
    `  gridnode status ${job}\n  gridnode ${more} ${job}\n`
  )
}

/** As RFC 2047 has it, where there is more than ASCII. */
function headerText(text: string): string {
  if (/^[\x20-\x7e]{0,200}$/.test(text)) return text
  const words: string[] = []
  let word = ''
  for (const sign of text) {
    // An encoded word has at most 75 characters.
    if (Buffer.byteLength(word + sign) > 42) {
      words.push(word)
      word = ''
    }
    word += sign
  }
  return [...words, word]
    .map((one) => `=?UTF-8?B?${Buffer.from(one).toString('base64')}?=`)
    .join('\n ')
}

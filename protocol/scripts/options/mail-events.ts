// Translates the mail options of schedulers to `--notify` events: a job's start, end, failure and
// time limit. Other events, such as requeues, are not reported.

import { mailAddress, mailAddresses, walltimeNoticeKinds } from '../../rules/jobs/constraints.ts'
import type { JobOptions } from './job-options.ts'
import { applyOption, ignore, type ParsedOption, type Reading } from './parser-state.ts'

export const unsupportedMailEvent =
  'only the start, end, failure and time limit of a job are reported'
export const noAddress = 'it is not an email address; the site has one on file for each user'

/** Converts mail events to options. Returns undefined if no supported event is selected. */
function mailOptions(
  events: Readonly<Record<'start' | 'end' | 'fail' | 'none', boolean>>,
): JobOptions | undefined {
  const notify = (['start', 'end', 'fail'] as const).filter((kind) => events[kind])
  return notify.length > 0 || events.none ? { notify } : undefined
}

/** Reads Slurm's `--mail-type`. Undefined if none of its events is reported here. */
export function slurmMailOptions(text: string): JobOptions | undefined {
  const types = text.toUpperCase().split(',')
  const has = (...names: readonly string[]): boolean => names.some((name) => types.includes(name))
  const limits = walltimeNoticeKinds.filter((kind) =>
    has(kind.replace('walltime-', 'TIME_LIMIT_').replace('_100', '')),
  )
  const { notify } =
    mailOptions({
      start: has('ALL', 'BEGIN'),
      end: has('ALL', 'END'),
      fail: has('ALL', 'FAIL', 'INVALID_DEPEND'),
      none: has('NONE'),
    }) ?? {}
  return notify || limits.length > 0 ? { notify: [...(notify ?? []), ...limits] } : undefined
}

/** Extracts the email addresses from a list. Returns undefined if there are none or too many. */
export function mailUser(text: string): JobOptions | undefined {
  const notifyTo = text
    .split(/[\s,]+/)
    .filter((one) => mailAddress.test(one))
    .join(',')
  return mailAddresses.test(notifyTo) ? { notifyTo } : undefined
}

/** Applies `qsub -m`. The letters that select a failure depend on the scheduler. */
export function takeMail(reading: Reading, option: ParsedOption, failLetters: RegExp): void {
  const { value } = option
  const options = mailOptions({
    start: value.includes('b'),
    end: value.includes('e'),
    fail: failLetters.test(value),
    none: value.includes('n'),
  })
  if (options) applyOption(reading, option, options)
  else ignore(reading, option, unsupportedMailEvent)
}

export function takeMailUser(reading: Reading, option: ParsedOption): void {
  const options = mailUser(option.value)
  if (options) applyOption(reading, option, options)
  else ignore(reading, option, noAddress)
}

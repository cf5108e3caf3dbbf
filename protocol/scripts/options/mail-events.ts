// What schedulers say about mail, in the words of `--notify`: the start and the end of a job, and
// its failures. Of requeues and the like nobody is told here.

import { mailAddress, mailAddresses, walltimeNoticeKinds } from '../../rules/jobs/constraints.ts'
import type { JobOptions } from './job-options.ts'
import { honour, ignore, type Ask, type Reading } from './reading.ts'

export const notTold = 'only the start, end, failure and time limit of a job are reported'
export const noAddress = 'it is no mail address; the site has one for each of its users'

/** Undefined when nothing of it is told. */
export function mailOptions(
  says: Readonly<Record<'start' | 'end' | 'fail' | 'none', boolean>>,
): JobOptions | undefined {
  const notify = (['start', 'end', 'fail'] as const).filter((kind) => says[kind])
  return notify.length > 0 || says.none ? { notify } : undefined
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

/** The addresses in a list; undefined if it has none, or too many. */
export function mailUser(text: string): JobOptions | undefined {
  const notifyTo = text
    .split(/[\s,]+/)
    .filter((one) => mailAddress.test(one))
    .join(',')
  return mailAddresses.test(notifyTo) ? { notifyTo } : undefined
}

export function takeMail(reading: Reading, ask: Ask, options: JobOptions | undefined): void {
  if (options) honour(reading, ask, options)
  else ignore(reading, ask, notTold)
}

export function takeMailUser(reading: Reading, ask: Ask): void {
  const options = mailUser(ask.value)
  if (options) honour(reading, ask, options)
  else ignore(reading, ask, noAddress)
}

// `gridnode admin guests who`: names the users of an account or of a scheduler job. Also formats the stray
// jobs that `gridnode admin guests` lists.

import type { StrayJobRow } from '../../../protocol/api/guests.ts'
import { parsePastTime } from '../../../protocol/scripts/job-times.ts'
import { printResult, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { instant, printable, table } from '../../base/output.ts'
import { localClock } from '../../submit/start-conditions.ts'

export async function showHistory(context: Context): Promise<number> {
  const { args } = context
  const [, who, ...more] = args.words
  if (who === undefined || more.length > 0) {
    throw usageFailure('expected: gridnode admin guests who ACCOUNT|ID|USER@SITE [--at TIME]')
  }
  const at = args.value('at')
  const query = {
    who,
    ...(at !== undefined && { at: epochMsOf(at, context.terminal.nowEpochMs()) }),
  }
  const { history } = await context.client().call('GET /v1/view/guests', { query })
  const { assignments, jobs, total } = history!
  const hidden = total - assignments.length - jobs.length
  const parts = [
    tableOf(
      context,
      ['ACCOUNT', 'USER', 'FROM', 'UNTIL'],
      assignments.map((one) => [
        one.account,
        userText(one),
        instant(one.fromEpochMs),
        one.untilEpochMs === undefined ? 'now' : instant(one.untilEpochMs),
      ]),
    ),
    tableOf(
      context,
      ['LOCAL ID', 'ACCOUNT', 'USER', 'PROJECT', 'JOB', 'TIME'],
      jobs.map((one) => [
        one.localId,
        one.account ?? '-',
        userText(one),
        one.project ?? '-',
        one.isStray ? 'stray' : (one.job ?? '-'),
        instant(one.epochMs),
      ]),
    ),
    hidden > 0 ? `and ${hidden} older records; select a time with --at\n` : '',
    total === 0 ? noRecordText(who, at) : '',
  ]
  return printResult(context, history, () => parts.filter((part) => part).join('\n'))
}

/** Without the hint, a bare user name or a shortened job ID would seem to have run nothing. */
function noRecordText(who: string, at: string | undefined): string {
  return (
    `no record of ${printable(who)}${at === undefined ? '' : ' at that time'}\n` +
    "Records are found by account, scheduler's job ID, full job ID or USER@SITE.\n"
  )
}

export function straysText(context: Context, strays: readonly StrayJobRow[] = []): string {
  if (strays.length === 0) return ''
  const rows = strays.map((one) => [
    one.localId,
    one.account,
    userText(one),
    instant(one.epochMs),
    one.state,
  ])
  const text = tableOf(context, ['LOCAL ID', 'ACCOUNT', 'USER', 'FOUND', 'STATE'], rows)
  return `\nScheduler jobs of pool accounts that the daemon did not submit:\n${text}`
}

function tableOf({ style }: Context, titles: readonly string[], rows: string[][]): string {
  if (rows.length === 0) return ''
  // A record is useless if it is shortened.
  return table(
    titles.map((title) => ({ title })),
    rows.map((row) => row.map((cell) => printable(cell))),
    { width: Infinity, style },
  )
}

function userText({ user, home }: Pick<StrayJobRow, 'user' | 'home'>): string {
  return user === '' ? 'unknown' : `${user}@${home}`
}

/** A time in whole seconds means the end of that second, so that a printed time finds its record. */
function epochMsOf(text: string, nowEpochMs: number): number {
  const epochMs = parsePastTime(text, localClock(nowEpochMs)) ?? 0
  if (epochMs > 0) return /:\d\d\.\d/.test(text) ? epochMs : epochMs + 999
  throw usageFailure(
    `--at: expected a time such as '2026-03-14 09:30' or 2026-03-14T08:30:00Z, got '${text}'`,
  )
}

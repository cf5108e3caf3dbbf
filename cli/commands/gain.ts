// `gridnode billing gain`: reports what a site or a user has gained from the federation.

import { gainDaysMax } from '../../protocol/api/gain.ts'
import { gainDate, gainText } from '../../protocol/api/text/gain-text.ts'
import { monthOf } from '../../protocol/base/months.ts'
import { numberOption, rejectWords } from '../base/arguments.ts'
import { printResult, type Command } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { monthsOf } from './report.ts'

export const gain: Command = {
  usage: ['[options]'],
  about:
    'Reports the jobs and core-hours that were sent to other sites and hosted for them, the shares ' +
    'of the jobs that left, stayed and returned, the discarded core time, and an estimate of the ' +
    'waiting time saved. An administrator sees the entire site, and other users see their own jobs.',
  options: {
    days: {
      kind: 'value',
      value: 'N',
      help: `the last N days, including today (default: 30; at most ${gainDaysMax})`,
    },
    period: {
      kind: 'value',
      short: 'p',
      value: 'PERIOD',
      help: 'a month (2026-03), range (2026-01..2026-03), year (2026) or last-month',
    },
    user: { kind: 'value', value: 'USER', help: 'only jobs of this user' },
  },
  examples: [
    ['gridnode billing gain', 'report on the last 30 days'],
    [
      'gridnode billing gain -p last-month --json',
      'export last month, with the values of each day',
    ],
  ],
  notes:
    'Each task of an array counts as a job, on the day (UTC) on which it ends. The period starts ' +
    'no earlier than the records of the site.',
  async run(context) {
    const { args, terminal } = context
    rejectWords(args)
    const days = numberOption(args, 'days', { max: gainDaysMax })
    const [period, user] = [args.value('period'), args.value('user')]
    if (days !== undefined && period !== undefined)
      throw usageFailure('--days and --period are mutually exclusive')
    const query = {
      ...(days !== undefined && { days }),
      ...(period !== undefined && monthsOf(period, monthOf(terminal.nowEpochMs()))),
      ...(user !== undefined && { user }),
    }
    const response = await context.client().call('GET /v1/gain', { query })
    return printResult(context, response, () =>
      response.days.length > 0
        ? gainText(response)
        : `no records for this period; the site keeps ${gainDaysMax} days, and began on ` +
          `${gainDate(response.sinceEpochMs)}\n`,
    )
  },
}

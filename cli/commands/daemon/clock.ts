// `gridnode admin clock`: shows the site's time, and confirms a step of the system clock.

import { clockStepText } from '../../../protocol/api/text/clock-text.ts'
import { isoTime } from '../../../protocol/base/months.ts'
import { rejectWords } from '../../base/arguments.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'

export const clock: Command = {
  usage: ['[options]'],
  about:
    "Shows the site's time and the system clock of its machine. After a step of that clock, or " +
    'a long downtime, the site signs, expires and deletes nothing by the new time until other ' +
    'sites or the administrator confirm it.',
  options: { confirm: { kind: 'flag', help: 'declare that the system clock is right' } },
  examples: [['gridnode admin clock --confirm', 'accept the time after a downtime']],
  notes: 'Check the date first: jobs and results whose retention period has passed are deleted.',
  run: runClock,
}

async function runClock(context: Context): Promise<number> {
  rejectWords(context.args)
  const status = await (context.args.flag('confirm')
    ? context.client().call('POST /v1/clock/confirm', { body: {} })
    : context.client().call('GET /v1/clock'))
  return printResult(
    context,
    status,
    () =>
      `site time     ${isoTime(status.siteEpochMs)}\n` +
      `system clock  ${isoTime(status.systemEpochMs)}\n` +
      `${status.step ? clockStepText(status.step) : 'the site uses the system clock'}\n`,
  )
}

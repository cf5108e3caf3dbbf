// `gridnode users link`, `links` and `unlink`: login links that stay valid for days.

import { linkSecondsMax } from '../../protocol/api/sign-on.ts'
import { dateTimeText } from '../../protocol/base/months.ts'
import { formatDuration, parseDurationSeconds } from '../../protocol/base/units.ts'
import { auditSecondsMax } from '../../protocol/rules/jobs/users/login.ts'
import type { Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { jsonText, printable, table } from '../base/output.ts'

export async function issueLink(context: Context, user: string): Promise<number> {
  const { args, terminal, json } = context
  const isAuditor = args.flag('auditor')
  const valid = durationOf(context, 'valid', linkSecondsMax)
  const access = durationOf(context, 'for', auditSecondsMax)
  if (access !== undefined && !isAuditor) throw usageFailure('--for requires --auditor')
  const issued = await context.client().call('POST /v1/links', {
    body: {
      user,
      role: isAuditor ? 'auditor' : 'user',
      ...(valid !== undefined && { valid_s: valid }),
      ...(access !== undefined && { access_s: access }),
    },
  })
  const { id, link, accessSeconds, untilEpochMs } = issued
  const lines = [
    link,
    accessSeconds === undefined
      ? `The link logs one browser in as ${user}.`
      : `The link gives one browser auditor access for ${formatDuration(accessSeconds)}.`,
    `It expires at ${minuteText(untilEpochMs)}. Send it over a secure channel.`,
    `To revoke it: ${context.suggest('users', 'unlink', id)}`,
    ...(link.startsWith('#')
      ? ["console.url is not set, so append the first line to the console's address."]
      : []),
  ]
  await terminal.out.write(json ? jsonText(issued) : `${lines.join('\n')}\n`)
  return exitCodes.done
}

export async function listLinks(context: Context): Promise<number> {
  const { terminal, style, json } = context
  const links = await context.client().call('GET /v1/links')
  const titles = ['ID', 'USER', 'ROLE', 'EXPIRES'].map((title) => ({ title }))
  const rows = links.map(({ id, user, role, untilEpochMs, issuedBy }) => [
    id,
    user,
    role,
    minuteText(untilEpochMs),
    printable(issuedBy),
  ])
  await terminal.out.write(
    json
      ? jsonText(links)
      : links.length === 0
        ? 'no open login links\n'
        : table([...titles, { title: 'ISSUED BY', shrinkTo: 10 }], rows, {
            width: terminal.out.columns(),
            style,
          }),
  )
  return exitCodes.done
}

const minuteText = (epochMs: number): string =>
  `${dateTimeText(epochMs).slice(0, 16).replace('T', ' ')} UTC`

function durationOf({ args }: Context, option: string, secondsMax: number): number | undefined {
  const time = args.value(option)
  if (time === undefined) return undefined
  const seconds = parseDurationSeconds(time)
  if (seconds !== undefined && seconds >= 60 && seconds <= secondsMax) return seconds
  throw usageFailure(`--${option}: expected 1m to ${formatDuration(secondsMax)}, got '${time}'`)
}

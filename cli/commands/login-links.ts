// `gridnode users link`, `links` and `unlink`: login links that stay valid for days.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { linkSecondsMax } from '../../protocol/api/sign-on.ts'
import { isoTime } from '../../protocol/base/months.ts'
import { formatDuration } from '../../protocol/base/units.ts'
import { auditSecondsMax } from '../../protocol/rules/jobs/users/login.ts'
import { durationOption } from '../base/argument-values.ts'
import { printResult, type Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { itemTable } from '../base/output.ts'
import { reachConsole } from './unpublished-console.ts'

export async function issueLink(context: Context, user: string): Promise<number> {
  const { args } = context
  const isAuditor = args.flag('auditor')
  const valid = durationOption(context.args, 'valid', linkSecondsMax)
  const access = durationOption(context.args, 'for', auditSecondsMax)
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
  const about = [
    accessSeconds === undefined
      ? `The link logs one browser in as ${user}.`
      : `The link gives one browser auditor access for ${formatDuration(accessSeconds)}.`,
    `To revoke it: ${context.suggest('users', 'unlink', id)}`,
    `Keep it secret. It expires at ${minuteText(untilEpochMs)}.`,
  ].join('\n')
  const isPublished = !link.startsWith('#')
  const socket = join(context.directory, 'console.sock')
  // A script expects the command to return.
  if (!isPublished && context.terminal.out.tty && !context.json && existsSync(socket)) {
    await reachConsole(context, socket, { hash: link, about, isOwn: false })
    return exitCodes.done
  }
  const note = isPublished
    ? ''
    : "console.url is not set, so append the first line to the console's address,\n" +
      "which 'gridnode open' prints.\n"
  return printResult(context, issued, () => `${link}\n${about}\n${note}`)
}

export async function listLinks(context: Context): Promise<number> {
  const links = await context.client().call('GET /v1/links')
  return printResult(context, links, () =>
    links.length === 0
      ? 'no open login links\n'
      : itemTable(context, links, [
          { title: 'ID', cell: (link) => link.id },
          { title: 'USER', cell: (link) => link.user },
          { title: 'ROLE', cell: (link) => link.role },
          { title: 'EXPIRES', cell: (link) => minuteText(link.untilEpochMs) },
          { title: 'ISSUED BY', shrinkTo: 10, cell: (link) => link.issuedBy },
        ]),
  )
}

const minuteText = (epochMs: number): string =>
  `${isoTime(epochMs).slice(0, 16).replace('T', ' ')} UTC`

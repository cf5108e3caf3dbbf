// `gridnode admin invite` and `gridnode join`: add a site to the federation. A member creates a token,
// and the new site redeems it.

import { readAtMost } from '../../node/system/bounded-read.ts'
import type { InvitesResponse } from '../../protocol/api/site.ts'
import { formatDuration, parseDurationSeconds, plural } from '../../protocol/base/units.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { instant, itemTable, jsonText } from '../base/output.ts'

export const loadEnroll = () => import('../../node/site/enroll.ts')
type Enroll = Awaited<ReturnType<typeof loadEnroll>>
export type Initialized = Awaited<ReturnType<Enroll['init']>>
export type JoinResult = Awaited<ReturnType<Enroll['join']>>

export const invite: Command = {
  usage: ['[options]', 'list', 'revoke ID'],
  about:
    'Creates a single-use token that admits one site to the federation. Send it over a secure ' +
    "channel; the new site passes it to 'gridnode join'. The site that joins is approved at this " +
    'site; each other member decides for itself. Only the token is printed to standard ' +
    "output. 'list' shows this site's open invitations, and 'revoke' invalidates one.",
  options: {
    valid: {
      kind: 'value',
      value: 'TIME',
      shownAs: 'expires-in',
      help: 'lifetime of the token: 1m to 90d (default: 1d)',
    },
    note: { kind: 'value', value: 'TEXT', help: "label for 'list', such as the recipient" },
  },
  examples: [
    ['gridnode admin invite', 'create a token that is valid for one day'],
    ['gridnode admin invite --expires-in 1h > token', 'write a one-hour token to a file'],
    ['gridnode admin invite revoke 3f2a9c01d4e7', 'revoke an open invitation'],
  ],
  run: runInvite,
}

async function runInvite(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.words.length > 0) return manageInvites(context)
  const text = args.value('valid') ?? '1d'
  const validSeconds = parseDurationSeconds(text)
  if (validSeconds === undefined || validSeconds < 60 || validSeconds > 90 * 86_400) {
    throw usageFailure(
      `--expires-in: expected a duration from 1m to 90d, such as 2d, got '${text}'`,
    )
  }
  const note = args.value('note')?.trim()
  const body = { valid_seconds: validSeconds, ...(note && { note }) }
  const response = await context.client().call('POST /v1/invites', { body })
  if (json) {
    await terminal.out.write(jsonText(response))
    return exitCodes.done
  }
  await terminal.out.write(`${response.token}\n`)
  await terminal.err.write(
    `valid for one site for ${formatDuration(validSeconds)}, until ` +
      `${instant(response.expiresEpochMs)}. On the new site, run: gridnode join TOKEN\n` +
      "If that site does not exist yet, pass the token in a file to 'gridnode init --join'.\n" +
      (response.url === undefined
        ? ''
        : `If it cannot connect to this site's port, run: ` +
          `gridnode join --via ${response.url} TOKEN\n`),
  )
  return exitCodes.done
}

async function manageInvites(context: Context): Promise<number> {
  const { args } = context
  const [action, id = ''] = args.words
  if (args.words.length !== (action === 'list' ? 1 : action === 'revoke' ? 2 : 0)) {
    throw usageFailure('expected: gridnode admin invite, invite list, or invite revoke ID')
  }
  if (args.value('valid') !== undefined || args.value('note') !== undefined) {
    throw usageFailure('--expires-in and --note apply only to a new invitation')
  }
  if (action === 'list') {
    const response = await context.client().call('GET /v1/invites')
    return printResult(context, response, () => invitesText(context, response))
  }
  // The argument may be the token itself, which must not be printed.
  if (!/^[0-9a-f]{12}$/.test(id)) {
    throw usageFailure("expected an id of 12 hexadecimal digits from 'gridnode admin invite list'")
  }
  const done = await context.client().call('POST /v1/invites/revoke', { body: { id } })
  return printResult(context, done, () => `${done.detail}\n`)
}

function invitesText(context: Context, { invites, total }: InvitesResponse): string {
  if (total === 0) return 'no open invitations\n'
  return (
    itemTable(context, invites, [
      { title: 'ID', cell: ({ id }) => id },
      { title: 'EXPIRES', cell: ({ expiresEpochMs }) => instant(expiresEpochMs) },
      { title: 'NOTE', shrinkTo: 10, cell: ({ note = '-' }) => note },
    ]) + (total > invites.length ? `and ${total - invites.length} more\n` : '')
  )
}

export const join: Command = {
  usage: ['[options] TOKEN', '[options] -'],
  about:
    "Joins a federation with a token that a member created with 'gridnode admin invite'. The " +
    "member's daemon must be running, and the local daemon must not be. The member's response " +
    "is verified, starting from the federation's first statement. Joining approves the " +
    "members that the command lists. '-' reads the token from " +
    'standard input, which hides it from other users of the machine. At a site that is ' +
    "already a member of the token's federation, the command succeeds and changes nothing.",
  options: {
    via: {
      kind: 'value',
      value: 'URL',
      help: "connect through the member's tunnel, and network.proxy if it is set",
    },
  },
  examples: [
    ['gridnode join - < token', 'read the token from a file'],
    ['gridnode join --via https://hub.example/grid/ - < token', 'join from behind a firewall'],
    ['gridnode join --dir /srv/grid gridnode-join-v1.AbC...', 'pass the token as an argument'],
  ],
  run: runJoin,
}

async function runJoin(context: Context): Promise<number> {
  const { args, directory } = context
  const [tokenArg, ...more] = args.words
  if (tokenArg === undefined || more.length > 0) {
    throw usageFailure("expected one token; a member creates it with 'gridnode admin invite'")
  }
  const via = tunnelUrl(args.value('via'))
  const token = tokenArg === '-' ? readToken(0) : tokenArg
  const { becomeOwner } = await import('../../node/site/enrollment/directory-owner.ts')
  becomeOwner(directory)
  const joined = await redeem(context, { token, via })
  return printResult(context, joined, () =>
    joined.changed
      ? `${admissionText(joined)}\nnext: ${context.suggest('start')}\n`
      : `${joined.site} is already a member of ${joined.federationName}; nothing was changed\n`,
  )
}

export async function redeem(
  { directory, terminal }: Context,
  { token, via }: { readonly token: string; readonly via: string | undefined },
): Promise<JoinResult> {
  const enroll = await loadEnroll()
  let isReported = false
  return enroll.join({
    directory,
    token,
    via,
    onBusy(why) {
      if (!isReported) void terminal.err.write(`${why}; waiting\n`)
      isReported = true
    },
  })
}

export function admissionText({
  site,
  federationName,
  sponsor,
  members,
}: Extract<JoinResult, { changed: true }>): string {
  return (
    `${site} is a member of ${federationName}, admitted by ${sponsor}: ` +
    `${plural(members.length, 'site')}\n  ${members.join(', ')}` +
    (members.length > 2
      ? `\nThis site has approved them. To trade with it, each member but ${sponsor} runs:\n` +
        `  gridnode sites federation approve ${site}`
      : '')
  )
}

/** Returns the URL in the form of `network.url`. */
export function tunnelUrl(text: string | undefined): string | undefined {
  if (text === undefined) return undefined
  const href = URL.parse(text)?.href.replace(/\/?$/, '/') ?? ''
  if (href.length <= 255 && /^https:\/\/[^/@]+\/[^?#]*$/.test(href)) return href
  throw usageFailure(
    "--via: expected the member's network.url, such as https://hub.example/grid/, without a " +
      'user name or query',
  )
}

const tokenBytesMax = 64 * 1024

/** @param source a path, or 0 for standard input */
export function readToken(source: string | 0): string {
  const read = readAtMost(source, tokenBytesMax)
  if ('bytes' in read) return read.bytes.toString()
  throw usageFailure(
    `${source || 'standard input'} is too large for a token (${read.tooLarge}); ` +
      "a member creates a token with 'gridnode admin invite'",
  )
}

// `gridnode invite` and `gridnode join`: how a further site becomes a member of the federation. A
// member makes a token, and the new site uses it.

import type { InviteResponse } from '../../node/http/api/site.ts'
import { formatDuration, parseDurationSeconds } from '../../protocol/base/units.ts'
import { readAtMost } from '../base/bounded-read.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { instant, jsonText, plural } from '../base/output.ts'

export const invite: Command = {
  usage: ['[options]'],
  about:
    'Makes a token that admits one site, once. Send it on a way that others cannot read; the ' +
    "site uses it with 'gridnode join'. The token is printed alone on stdout.",
  options: {
    valid: {
      kind: 'value',
      value: 'TIME',
      shownAs: 'expires-in',
      help: 'lifetime of the token: 1m to 90d (default 1d)',
    },
  },
  examples: [
    ['gridnode invite', 'a token for one day'],
    ['gridnode invite --valid 1h > token', 'into a file'],
  ],
  run: runInvite,
}

async function runInvite(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.words.length > 0) throw usageFailure(`expected no words, got ${args.words.join(' ')}`)
  const text = args.value('valid') ?? '1d'
  const validSeconds = parseDurationSeconds(text)
  if (validSeconds === undefined || validSeconds < 60 || validSeconds > 90 * 86_400) {
    throw usageFailure(`--valid: expected a time from 1m to 90d such as 2d, got '${text}'`)
  }
  const body = { valid_seconds: validSeconds }
  const answer = await context.client().post<InviteResponse>('/v1/invites', body)
  if (json) {
    await terminal.out.write(jsonText(answer))
    return exitCodes.done
  }
  await terminal.out.write(`${answer.token}\n`)
  await terminal.err.write(
    `valid for ${formatDuration(validSeconds)}, until ${instant(answer.expiresEpochMs)}; ` +
      'good for one site. There: gridnode join TOKEN\n',
  )
  return exitCodes.done
}

export const join: Command = {
  usage: ['[options] TOKEN', '[options] -'],
  about:
    "Joins the federation of a token that a member made with 'gridnode invite'. That member's " +
    'node must be running, this one not yet. What it answers is checked from the first statement ' +
    "of the federation on. '-' reads the token from stdin, where other users of the machine " +
    'cannot see it.',
  options: {},
  examples: [
    ['gridnode join - < token', 'the token is in a file'],
    ['gridnode join --dir /srv/grid gridnode-join-v1.AbC...', 'the token as a word'],
  ],
  run: runJoin,
}

async function runJoin(context: Context): Promise<number> {
  const { args, directory, json, terminal } = context
  const [word, ...more] = args.words
  if (word === undefined || more.length > 0) {
    throw usageFailure("expected one token; a member makes it with 'gridnode invite'")
  }
  const token = word === '-' ? readToken() : word
  const enroll = await import('../../node/site/enroll.ts')
  let told = false
  const joined = await enroll.join({
    directory,
    token,
    onBusy(why) {
      if (!told) void terminal.err.write(`${why}; waiting for it\n`)
      told = true
    },
  })
  await terminal.out.write(
    json
      ? jsonText(joined)
      : `${joined.site} is a member of ${joined.federationName}, admitted by ${joined.sponsor}: ` +
          `${plural(joined.members.length, 'site')}\n  ${joined.members.join(', ')}\n` +
          `next: ${context.suggest('start')}\n`,
  )
  return exitCodes.done
}

const tokenBytesMax = 64 * 1024

function readToken(): string {
  const read = readAtMost(0, tokenBytesMax)
  if ('bytes' in read) return read.bytes.toString()
  throw usageFailure(
    `the standard input has ${read.tooLarge} and is not a token; ` +
      "a member creates one with 'gridnode invite'",
  )
}

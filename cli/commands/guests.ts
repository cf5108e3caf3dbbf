// `gridnode guests`: lists jobs of other sites that run here, and lets the administrator end them.

import type { GuestRow, GuestsEnded, GuestsResponse } from '../../node/http/api/guests.ts'
import type { BlockRow } from '../../node/http/api/relations.ts'
import { parseSiteName } from '../../protocol/base/ids.ts'
import { numberOption } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { age, credits, day, jsonText, plural, printable, table } from '../base/output.ts'
import { requestStatement } from './ledger/statements.ts'

export const guests: Command = {
  usage: [
    '[options]',
    'cancel ID --reason TEXT',
    'block [USER@]SITE --reason TEXT',
    'unblock [USER@]SITE',
    'blocked',
  ],
  about:
    'Lists the jobs of other sites that are here: home, owner, cores in use, since when, the id ' +
    "at the local scheduler, and the credits that the home has set aside. 'cancel' ends one of " +
    'them: its home places the tasks elsewhere, and its owner reads the reason in status and ' +
    'why. ID is the id of the job, or what the scheduler calls it. For a day this site starts ' +
    "nothing more of that job. 'block' ends and refuses all jobs of a site or of one of its " +
    "users until 'unblock'; the allocations of a blocked site are refused, too. 'blocked' " +
    'lists the blocks.',
  renamedSubcommands: { cancel: 'end' },
  options: {
    reason: { kind: 'value', value: 'TEXT', help: "with cancel, block: why, for the job's owner" },
    limit: { kind: 'value', short: 'n', value: 'N', help: 'at most so many (default: 1000)' },
  },
  examples: [
    ['gridnode guests', 'whose jobs run on this cluster'],
    ['gridnode guests cancel 48213 --reason "it fills /scratch"', 'cancel by local job id'],
    ['gridnode guests block eve@b.example --reason "mining"', 'refuse one guest from now on'],
  ],
  run: runGuests,
}

async function runGuests(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const [verb, id, ...more] = args.words
  const reason = args.value('reason')
  if (verb === 'block' || verb === 'unblock') return changeBlock(context, verb)
  if (verb === 'blocked' && id === undefined && reason === undefined) return listBlocks(context)
  if (verb !== undefined) {
    if (verb !== 'end' || id === undefined || more.length > 0) {
      throw usageFailure('expected: gridnode guests, or gridnode guests cancel ID --reason TEXT')
    }
    if (reason === undefined || reason.trim() === '') {
      throw usageFailure('--reason is needed: the owner of the job reads it')
    }
    return end(context, id, reason.trim())
  }
  if (reason !== undefined) throw usageFailure('--reason belongs to: gridnode guests cancel ID')
  const limit = numberOption(args, 'limit', { max: 10_000 }) ?? 1_000
  const answer = await context.client().get<GuestsResponse>('/v1/guests', { limit })
  await terminal.out.write(json ? jsonText(answer) : listText(context, answer))
  return exitCodes.done
}

function changeBlock(context: Context, verb: 'block' | 'unblock'): Promise<number> {
  const [, name = '', ...more] = context.args.words
  const at = name.lastIndexOf('@')
  const site = parseSiteName(name.slice(at + 1))
  if (site === undefined || at === 0 || more.length > 0) {
    throw usageFailure(`expected SITE or USER@SITE, got '${[name, ...more].join(' ')}'`)
  }
  const reason = context.args.value('reason')?.trim()
  if (verb === 'block' && !reason) {
    throw usageFailure('--reason is needed: the owner of the job reads it')
  }
  if (verb === 'unblock' && reason !== undefined) throw usageFailure('unblock takes no --reason')
  const body = { site, ...(at > 0 && { user: name.slice(0, at) }), ...(reason && { reason }) }
  const path = verb === 'block' ? '/v1/guests/block' : '/v1/guests/unblock'
  return requestStatement(context, body, path)
}

async function listBlocks(context: Context): Promise<number> {
  const { terminal, json, style } = context
  const rows = await context.client().get<readonly BlockRow[]>('/v1/guests/blocked')
  await terminal.out.write(
    json
      ? jsonText(rows)
      : rows.length === 0
        ? 'nobody is blocked\n'
        : table(
            [{ title: 'BLOCKED' }, { title: 'SINCE' }, { title: 'REASON', shrinkTo: 10 }],
            rows.map(({ site, user, reason, sinceEpochMs }) => [
              user === undefined ? site : `${user}@${site}`,
              day(sinceEpochMs),
              printable(reason),
            ]),
            { width: terminal.out.columns(), style },
          ),
  )
  return exitCodes.done
}

async function end(context: Context, id: string, reason: string): Promise<number> {
  const ended = await context.client().post<GuestsEnded>('/v1/guests/end', { id, reason })
  const { job, owner, home, tasks } = ended
  await context.terminal.out.write(
    context.json
      ? jsonText(ended)
      : `${plural(tasks, 'task')} of job ${job} of ${printable(owner)} at ${home} ` +
          `${tasks === 1 ? 'is' : 'are'} being ended\n`,
  )
  return exitCodes.done
}

function listText(context: Context, { guests: rows, total }: GuestsResponse): string {
  const { terminal, style } = context
  if (rows.length === 0) return 'no jobs of other sites are here\n'
  const now = terminal.nowEpochMs()
  const text = table(
    [
      { title: 'HOME', shrinkTo: 8 },
      { title: 'OWNER', shrinkTo: 6 },
      { title: 'JOB' },
      { title: 'NAME', shrinkTo: 6 },
      { title: 'RUN', align: 'right' },
      { title: 'WAIT', align: 'right' },
      { title: 'CORES', align: 'right' },
      { title: 'SINCE', align: 'right' },
      { title: 'LOCAL ID', shrinkTo: 8 },
      { title: 'HELD', align: 'right' },
    ],
    rows.map((row) => [
      row.home,
      row.owner,
      row.job,
      row.name,
      String(row.running),
      String(row.waiting),
      String(row.cores),
      age(row.sinceEpochMs, now),
      localText(row),
      credits(row.held),
    ]),
    { width: terminal.out.columns(), style },
  )
  const hidden = total - rows.length
  return hidden > 0 ? `${text}and ${hidden} more: --limit ${Math.min(total, 10_000)}\n` : text
}

function localText({ localIds }: GuestRow): string {
  const [first = '-', ...more] = localIds
  return more.length === 0 ? first : `${first} +${more.length}`
}

// `gridnode admin guests`: lists the guest jobs at this site, and lets the administrator cancel or block
// them.

import type { GuestRow, GuestsResponse } from '../../protocol/api/guests.ts'
import { roundedCredits } from '../../protocol/base/amount-text.ts'
import { parseSiteName } from '../../protocol/base/ids.ts'
import { plural } from '../../protocol/base/units.ts'
import { hostLossText } from '../../protocol/rules/market/lost-work.ts'
import { numberOption } from '../base/arguments.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { age, clockText, day, instant, itemTable, printable } from '../base/output.ts'
import { showHistory, straysText } from './guests/history.ts'
import { printIssued } from './ledger/statements.ts'

export const guests: Command = {
  usage: [
    '[options]',
    'cancel ID --reason TEXT',
    'block [USER@]SITE --reason TEXT',
    'unblock [USER@]SITE',
    'blocked',
    'who ACCOUNT|ID|USER@SITE [--at TIME]',
  ],
  about:
    'Lists jobs from other sites with their home, owner, cores in use, age, local scheduler ' +
    'id, and the credits reserved by the home. Rentals are listed from their booking on, ' +
    'with their time. ' +
    "'cancel' terminates a job at this site: its " +
    "home places the tasks elsewhere, the owner sees the reason in 'status' and 'why', and " +
    'this site starts no tasks of the job for one day, although it may still bid for it. The ' +
    'job pays for the time that it has run. ID is the job id or the local scheduler ' +
    "id. 'block' cancels and refuses all jobs of a site or user until 'unblock'; a blocked " +
    "site's allocations are also refused. 'blocked' lists the current blocks. " +
    'The list also shows stray jobs: scheduler jobs of pool accounts that the daemon did not ' +
    'submit, and the work that was lost in outages. ' +
    "'who' shows who held a pool account and whose each scheduler job was, for the " +
    'period accounts.history.',
  renamedSubcommands: { cancel: 'end' },
  options: {
    reason: {
      kind: 'value',
      value: 'TEXT',
      help: "cancel, block: reason shown to the job's owner",
    },
    at: {
      kind: 'value',
      value: 'TIME',
      help: "who: the state at this time, such as '2026-03-14 09:30' (local time) or 2026-03-14T08:30Z",
    },
    limit: {
      kind: 'value',
      short: 'n',
      value: 'N',
      help: 'maximum number of jobs (default: 1000)',
    },
  },
  examples: [
    ['gridnode admin guests', 'list the guest jobs on this cluster'],
    ['gridnode admin guests cancel 48213 --reason "it fills /scratch"', 'cancel by local job id'],
    ['gridnode admin guests block eve@b.example --reason "mining"', 'refuse all jobs of one user'],
    [
      'gridnode admin guests who gridjob1 --at 2026-03-14T09:30',
      'who had this account at that time',
    ],
    ['gridnode admin guests who 48213', 'whose scheduler job this was'],
  ],
  run: runGuests,
}

async function runGuests(context: Context): Promise<number> {
  const { args } = context
  const [action, id, ...more] = args.words
  const reason = args.value('reason')
  if (action === 'who') return showHistory(context)
  if (args.value('at') !== undefined) throw usageFailure("--at is valid only with 'who'")
  if (action === 'block' || action === 'unblock') return changeBlock(context, action)
  if (action === 'blocked' && id === undefined && reason === undefined) return listBlocks(context)
  if (action !== undefined) {
    if (action !== 'end' || id === undefined || more.length > 0) {
      throw usageFailure(
        'expected: gridnode admin guests, or gridnode admin guests cancel ID --reason TEXT',
      )
    }
    if (reason === undefined || reason.trim() === '') {
      throw usageFailure('--reason is required; it is shown to the owner of the job')
    }
    return cancelGuest(context, id, reason.trim())
  }
  if (reason !== undefined) throw usageFailure("--reason is valid only with 'cancel' and 'block'")
  const limit = numberOption(args, 'limit', { max: 10_000 }) ?? 1_000
  const response = await context.client().call('GET /v1/guests', { query: { limit } })
  return printResult(
    context,
    response,
    () => listText(context, response) + straysText(context, response.strays) + lostText(response),
  )
}

function lostText({ lost = [] }: GuestsResponse): string {
  if (lost.length === 0) return ''
  const lines = lost.map(
    (one) => `  ${instant(one.epochMs)}  job ${one.job}: ${hostLossText(one)}\n`,
  )
  return `\nWork that was discarded without payment in the last week:\n${lines.join('')}`
}

async function changeBlock(context: Context, action: 'block' | 'unblock'): Promise<number> {
  const [, name = '', ...more] = context.args.words
  const at = name.lastIndexOf('@')
  const site = parseSiteName(name.slice(at + 1))
  if (site === undefined || at === 0 || more.length > 0) {
    throw usageFailure(`expected SITE or USER@SITE, got '${[name, ...more].join(' ')}'`)
  }
  const reason = context.args.value('reason')?.trim()
  if (action === 'block' && !reason) {
    throw usageFailure('--reason is required; it is shown to the owner of the job')
  }
  if (action === 'unblock' && reason !== undefined)
    throw usageFailure('unblock does not take --reason')
  const guest = { site, ...(at > 0 && { user: name.slice(0, at) }) }
  const response = reason
    ? await context.client().call('POST /v1/guests/block', { body: { ...guest, reason } })
    : await context.client().call('POST /v1/guests/unblock', { body: guest })
  return printIssued(context, response)
}

async function listBlocks(context: Context): Promise<number> {
  const rows = await context.client().call('GET /v1/guests/blocked')
  return printResult(context, rows, () =>
    rows.length === 0
      ? 'no sites or users are blocked\n'
      : itemTable(context, rows, [
          {
            title: 'BLOCKED',
            cell: ({ site, user }) => (user === undefined ? site : `${user}@${site}`),
          },
          { title: 'SINCE', cell: ({ sinceEpochMs }) => day(sinceEpochMs) },
          { title: 'REASON', shrinkTo: 10, cell: ({ reason }) => reason },
        ]),
  )
}

async function cancelGuest(context: Context, id: string, reason: string): Promise<number> {
  const ended = await context.client().call('POST /v1/guests/end', { body: { id, reason } })
  const { job, owner, home, tasks } = ended
  return printResult(
    context,
    ended,
    () =>
      `${plural(tasks, 'task')} of job ${job} of ${printable(owner)} at ${home} ` +
      `${tasks === 1 ? 'is' : 'are'} being cancelled\n`,
  )
}

function listText(context: Context, { guests: rows, total }: GuestsResponse): string {
  const { terminal } = context
  if (rows.length === 0) return 'no guest jobs\n'
  const now = terminal.nowEpochMs()
  const text = itemTable(context, rows, [
    { title: 'HOME', shrinkTo: 8, cell: (row) => row.home },
    { title: 'OWNER', shrinkTo: 6, cell: (row) => row.owner },
    { title: 'JOB', cell: (row) => row.job },
    { title: 'NAME', shrinkTo: 6, cell: (row) => row.name },
    { title: 'RUN', align: 'right', cell: (row) => String(row.running) },
    { title: 'WAIT', align: 'right', cell: (row) => String(row.waiting) },
    { title: 'CORES', align: 'right', cell: (row) => String(row.cores) },
    { title: 'SINCE', align: 'right', cell: (row) => age(row.sinceEpochMs, now) },
    { title: 'LOCAL ID', shrinkTo: 8, cell: localText },
    { title: 'RESERVED', align: 'right', cell: (row) => roundedCredits(row.held) },
  ])
  const hidden = total - rows.length
  const more = hidden > 0 ? `and ${hidden} more: --limit ${Math.min(total, 10_000)}\n` : ''
  return `${text}${more}${rows.map((row) => rentalText(row, now) + copyText(row)).join('')}`
}

function copyText({ job, copies }: GuestRow): string {
  if (!copies) return ''
  return `${job} waits as a sibling, which is cancelled if another site starts it first\n`
}

function rentalText({ job, rental }: GuestRow, nowEpochMs: number): string {
  if (!rental) return ''
  const [from, until] = [rental.startEpochMs, rental.endEpochMs].map((at) =>
    clockText(at, nowEpochMs),
  )
  return `${job} rents ${plural(rental.cores, 'core')} from ${from} to ${until}\n`
}

function localText({ localIds }: GuestRow): string {
  const [first = '-', ...more] = localIds
  return more.length === 0 ? first : `${first} +${more.length}`
}

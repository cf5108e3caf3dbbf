// `gridnode admin reload`, `backup`, `drain` and `undrain`: maintenance commands for a running site.

import { resolve } from 'node:path'
import { plural } from '../../../protocol/base/units.ts'
import { readTime } from '../../../protocol/scripts/options/begin-time.ts'
import { rejectWords } from '../../base/arguments.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { hasCode, messageOf, usageFailure } from '../../base/failure.ts'
import { inLocalTime } from '../../base/output.ts'
import { futureTime } from '../../submit/constraints.ts'
import { printNote } from '../../submit/notes.ts'

export const reload: Command = {
  usage: ['[options]'],
  about:
    'Makes the running daemon reload gridnode.toml. An invalid configuration is rejected and ' +
    'changes nothing. Changed keys take effect immediately, except those that are listed as ' +
    'requiring a restart.',
  options: {},
  examples: [['gridnode admin reload', 'apply changes to the configuration']],
  run: runReload,
}

async function runReload(context: Context): Promise<number> {
  const { args } = context
  rejectWords(args)
  const response = await context.client().call('POST /v1/reload', { body: {} })
  const { live, restart, programs = [], unknown } = response
  for (const { text } of unknown ?? []) await printNote(context.terminal, `warning: ${text}`)
  let text = ''
  if (live.length > 0) text += `applied: ${live.join(', ')}\n`
  if (restart.length > 0) text += `requires a restart of the daemon: ${restart.join(', ')}\n`
  if (programs.length > 0) text += `restarted: ${programs.join(', ')}\n`
  return printResult(
    context,
    { live, restart, programs, ...(unknown && { unknown }) },
    () => text || 'no changes\n',
  )
}

export const backup: Command = {
  usage: ['[options] DIR'],
  about:
    'Backs up a running site to DIR, which must be a new directory. The backup contains a ' +
    'consistent snapshot of the database, the configuration and the keys. It does not contain ' +
    'input and result files over 4 KiB, or the root key, which must be stored separately.',
  options: {},
  examples: [['gridnode admin backup /backup/$(date +%F)', 'create a nightly backup from cron']],
  notes:
    "The daemon writes the backup, and only its account can read it. Restore it with 'gridnode " +
    "admin restore'. A plain copy does not start, because the site has signed further statements " +
    'since the backup. The backup fails if any record is damaged.',
  run: runBackup,
}

async function runBackup(context: Context): Promise<number> {
  const { args, terminal } = context
  const [named, ...more] = args.words
  if (named === undefined || more.length > 0) throw usageFailure('expected one new directory')
  const body = { directory: resolve(terminal.cwd, named) }
  const response = await untilFinished(() =>
    context.client().call('POST /v1/backup', { body, acceptsAnyVersion: true }),
  )
  return printResult(
    context,
    response,
    () =>
      `${plural(response.records, 'record')} copied to ${response.directory}\nnot included: ` +
      'keys/root.key, job inputs and results over 4 KiB\n',
  )
}

/** Each request waits for ten minutes, so this allows a day. */
const requestsMax = 144

/** The daemon continues the work after a timeout, and a repeated request waits for it. */
export async function untilFinished<T>(request: () => Promise<T>): Promise<T> {
  for (let requests = 1; ; requests++) {
    try {
      return await request()
    } catch (error) {
      const isLate = hasCode(error, 'timeout')
      if (!isLate || requests === requestsMax) throw error
    }
  }
}

export const drain: Command = {
  usage: ['[options]'],
  about:
    'Drains the site, for example before maintenance. The site stops bidding and accepts no ' +
    'new tasks, except jobs that go straight to its scheduler. Tasks that it has already accepted run to ' +
    'completion, including waiting siblings, and booked rentals still take place. ' +
    "The site remains drained across restarts, until 'gridnode admin undrain'. " +
    'With --until, the homes of running guest tasks wait for the site until then, even if its ' +
    'daemon is stopped.',
  options: {
    reason: { kind: 'value', value: 'TEXT', help: 'reason shown to other operators of the site' },
    until: {
      kind: 'value',
      value: 'WHEN',
      help: 'end of a downtime, within 7 days: now+2hours, 16:00, 2030-01-20T12:00',
    },
  },
  examples: [
    ['gridnode admin drain --reason "new disks on Monday"', 'stop accepting new tasks'],
    [
      'gridnode admin drain --until now+4hours',
      'announce that the daemon may be down for four hours',
    ],
  ],
  run: (context) => setDrained(context, 1),
}

export const undrain: Command = {
  usage: ['[options]'],
  about: 'Returns a drained site to service.',
  options: {},
  examples: [['gridnode admin undrain', 'resume bidding and accepting tasks']],
  run: (context) => setDrained(context, 0),
}

async function setDrained(context: Context, drained: 0 | 1): Promise<number> {
  const { args, terminal } = context
  rejectWords(args)
  const reason = drained === 1 ? (args.value('reason') ?? '') : ''
  const until = drained === 1 ? args.value('until') : undefined
  const now = terminal.nowEpochMs()
  const body = {
    drain: drained,
    reason,
    ...(until !== undefined && { until_ms: endOf(until, now) }),
  }
  const response = await context.client().call('POST /v1/drain', { body })
  const code = await printResult(context, response, () => `${inLocalTime(response.detail, now)}\n`)
  if (drained === 1 && !context.json) {
    // The site is drained, so the exit code stays.
    await printRemaining(context).catch((error: unknown) =>
      context.terminal.err.write(`cannot count the remaining tasks: ${messageOf(error)}\n`),
    )
  }
  return code
}

async function printRemaining(context: Context): Promise<void> {
  const { jobs, total, running, waiting } = await context
    .client()
    .call('GET /v1/view/guests', { query: {} })
  const siblings = jobs.reduce((sum, { copies = 0 }) => sum + copies, 0)
  await context.terminal.out.write(
    `remaining tasks: ${running} running, ${waiting} waiting` +
      (siblings > 0
        ? ` (${total > jobs.length ? 'at least ' : ''}${plural(siblings, 'sibling')})`
        : '') +
      (waiting > 0 ? ', which can still start' : '') +
      (jobs.length > 0 ? "\n'gridnode admin guests' lists those of other sites\n" : '\n'),
  )
}

function endOf(text: string, nowEpochMs: number): number {
  const read = readTime(text)
  if (!read.ok) throw usageFailure(`--until: ${read.refusal.detail}`)
  return futureTime('until', read.value.begin ?? { kind: 'in', seconds: 0 }, nowEpochMs)
}

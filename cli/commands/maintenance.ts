// `gridnode reload`, `backup`, `drain` and `undrain`: maintenance of a site while it runs.

import { resolve } from 'node:path'
import type { BackupResponse, ReloadResponse } from '../../node/http/api/site.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { jsonText, plural } from '../base/output.ts'

export const reload: Command = {
  usage: ['[options]'],
  about:
    'Has the running node read gridnode.toml again. A config with a fault changes nothing. ' +
    'Prices, the market, credit, attributes, accounts, queues and ' +
    'draining count at once; for the rest ' +
    'the keys are named, and count from the next start on.',
  options: {},
  examples: [['gridnode reload', 'after an edit of the config']],
  run: runReload,
}

async function runReload(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.words.length > 0) throw usageFailure(`expected no words, got ${args.words.join(' ')}`)
  const answer = await context.client().post<ReloadResponse>('/v1/reload', {})
  const { live, restart, programs = [] } = answer
  if (json) {
    await terminal.out.write(jsonText({ live, restart, programs }))
    return exitCodes.done
  }
  if (live.length > 0) await terminal.out.write(`counts now: ${live.join(', ')}\n`)
  if (restart.length > 0) {
    await terminal.out.write(`counts when the node is started again: ${restart.join(', ')}\n`)
  }
  if (programs.length > 0) await terminal.out.write(`started anew: ${programs.join(', ')}\n`)
  if (live.length + restart.length + programs.length === 0) {
    await terminal.out.write('nothing has changed\n')
  }
  return exitCodes.done
}

export const backup: Command = {
  usage: ['[options] DIR'],
  about:
    'Copies the site into DIR, a new directory, while it runs: its database as it is at one ' +
    'moment, its config and its keys. The root key is left out and has its own safe place; so ' +
    'are inputs and results of jobs.',
  options: {},
  examples: [['gridnode backup /backup/$(date +%F)', 'each night, by cron']],
  notes:
    "The daemon writes the backup, and only its account can read it. 'gridnode restore' " +
    'restores it. A plain copy does not start, because the site has signed more since.',
  run: runBackup,
}

async function runBackup(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const [named, ...more] = args.words
  if (named === undefined || more.length > 0) throw usageFailure('expected one new directory')
  const answer = await context
    .client()
    .post<BackupResponse>('/v1/backup', { directory: resolve(terminal.cwd, named) })
  await terminal.out.write(
    json
      ? jsonText(answer)
      : `${plural(answer.records, 'record')} copied to ${answer.directory}\n` +
          'not in it: keys/root.key, inputs and results of jobs\n',
  )
  return exitCodes.done
}

export const drain: Command = {
  usage: ['[options]'],
  about:
    'Takes the site out of work, before a maintenance: it bids for nothing and takes no further ' +
    'tasks, also of its own users; what is here goes on to its end. It stays so over restarts, ' +
    "until 'gridnode undrain'.",
  options: {
    reason: { kind: 'value', value: 'TEXT', help: 'why, for other operators of the site' },
  },
  examples: [['gridnode drain --reason "new disks on Monday"', 'take no new work']],
  run: (context) => setDrained(context, 1),
}

export const undrain: Command = {
  usage: ['[options]'],
  about: 'Takes the site back into work.',
  options: {},
  examples: [['gridnode undrain', 'bid again']],
  run: (context) => setDrained(context, 0),
}

async function setDrained(context: Context, wanted: 0 | 1): Promise<number> {
  const { args, terminal, json } = context
  if (args.words.length > 0) throw usageFailure(`expected no words, got ${args.words.join(' ')}`)
  const reason = wanted === 1 ? (args.value('reason') ?? '') : ''
  const body = { drain: wanted, reason }
  const answer = await context.client().post<{ readonly detail: string }>('/v1/drain', body)
  await terminal.out.write(json ? jsonText(answer) : `${answer.detail}\n`)
  return exitCodes.done
}

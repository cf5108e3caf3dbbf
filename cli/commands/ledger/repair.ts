// `gridnode restore`, `ledger recover` and `ledger rotate`: repair a stopped site.

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { wrap, type Command, type Context } from '../../base/command.ts'
import { exitCodes, usageFailure } from '../../base/failure.ts'
import { jsonText, plural } from '../../base/output.ts'

interface Recovered {
  readonly site: string
  readonly epoch: number
  readonly entries: number
  readonly keys: string
  readonly from?: { readonly site: string; readonly taken: number; readonly entries: number }
  readonly jobsEnded: number
  readonly tranchesEnded: number
  readonly peers: readonly string[]
}

export const rootKeyOption = {
  kind: 'value',
  value: 'FILE',
  help: "the site's root key; '-' reads it from stdin (default: keys/root.key)",
} as const

export const restore: Command = {
  usage: ['[options] BACKUP'],
  about:
    "Restores a backup of 'gridnode backup' into the data directory, and begins a new epoch of " +
    "the ledger with new keys. Run it as the daemon's account while the daemon is stopped. The " +
    'directory must be empty, or have this site with a damaged or older database. Open jobs end; ' +
    'the other sites return the ledger entries that the backup lacks.',
  options: {
    'root-key': rootKeyOption,
    replace: { kind: 'flag', help: 'also replace a database that is not older than the backup' },
  },
  examples: [
    ['gridnode restore --root-key /media/root.key /backup/2026-03-01', 'after the loss of a disk'],
  ],
  notes:
    'The command can be repeated after an interruption. Replaced files are kept in ' +
    'replaced-TIME/ in the data directory. Create a new backup afterwards: older ones lack ' +
    'the new keys.',
  run: runRestore,
}

async function runRestore(context: Context): Promise<number> {
  const { args, directory, terminal } = context
  const [backup, ...more] = args.words
  if (backup === undefined || more.length > 0) throw usageFailure('expected one backup directory')
  const site = await import('../../../node/site/restore.ts')
  const done = await site.restore({
    directory,
    backup: resolve(terminal.cwd, backup),
    rootKey: rootKeyOf(context),
    replace: args.flag('replace'),
  })
  return await printRecovered(
    context,
    done,
    done.replaced === undefined ? [] : [`the replaced files are in ${done.replaced}`],
  )
}

function rootKeyOf({
  args,
  terminal,
}: Context): { readonly path: string } | { readonly text: string } | undefined {
  const path = args.value('root-key')
  if (path === undefined) return undefined
  return path === '-' ? { text: readFileSync(0, 'utf8') } : { path: resolve(terminal.cwd, path) }
}

function backupReminder({ args }: Context, keys: string): string {
  const root = args.value('root-key') === undefined ? '; move keys/root.key off this machine' : ''
  return `run 'gridnode backup' after the start: no backup has ${keys} yet${root}`
}

export async function recoverLedger(context: Context): Promise<number> {
  const { args, directory, terminal } = context
  const from = args.value('from')
  const { recover } = await import('../../../node/site/repair.ts')
  const done = await recover({
    directory,
    rootKey: rootKeyOf(context),
    ...(from === undefined ? {} : { from: resolve(terminal.cwd, from) }),
  })
  return await printRecovered(context, done, [])
}

async function printRecovered(
  context: Context,
  done: Recovered,
  notes: readonly string[],
): Promise<number> {
  const { json, terminal } = context
  if (json) {
    await terminal.out.write(jsonText(done))
    return exitCodes.done
  }
  const { from: source } = done
  const lines = [
    `${done.site} is in epoch ${done.epoch} now: new statement, log and witness keys in ` +
      done.keys,
    source === undefined
      ? `its ledger had ${plural(done.entries, 'entry', 'entries')}, which stay`
      : `${plural(source.taken, 'entry', 'entries')} of ${source.entries} were taken from the ` +
        `ledger of ${source.site}`,
    `ended: ${plural(done.jobsEnded, 'open job')} (their owners submit again), ` +
      `${plural(done.tranchesEnded, 'piece')} of work for others`,
    ...wrap(
      `what the ledger has lost comes back from the peers once the site runs (${
        done.peers.join(', ') || 'there are none'
      }). Until a peer has agreed, nothing is begun with ` +
        "it; 'gridnode peers' shows who has not. One that never comes back stays so.",
      80,
    ),
    ...notes,
    backupReminder(context, done.keys),
    `next: ${context.suggest('start')}`,
  ]
  await terminal.out.write(`${lines.join('\n')}\n`)
  return exitCodes.done
}

export async function rotateKeys(context: Context): Promise<number> {
  const { directory, json, terminal } = context
  const { rotate } = await import('../../../node/site/repair.ts')
  const done = await rotate({ directory, rootKey: rootKeyOf(context) })
  await terminal.out.write(
    json
      ? jsonText(done)
      : `${done.site} has new statement and witness keys in ${done.keys}. What the old ones signed ` +
          'stays true;\nwhat they sign from now on counts nowhere, as soon as a peer has been told\n' +
          `${backupReminder(context, done.keys)}\n` +
          `next: ${context.suggest('start')}\n`,
  )
  return exitCodes.done
}

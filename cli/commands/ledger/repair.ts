// `gridnode admin restore`, `ledger recover` and `ledger rotate`: repair a stopped site.

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import { plural } from '../../../protocol/base/units.ts'
import { printResult, wrap, type Command, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { requireLocal } from '../../base/site-selection.ts'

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
  help: "the site's root key; '-' reads standard input (default: keys/root.key)",
} as const

export const restore: Command = {
  usage: ['[options] BACKUP'],
  about:
    "Restores a backup created by 'gridnode admin backup' into the data directory, and starts a new " +
    "ledger epoch with new keys. Run it as the daemon's account while the daemon is stopped. " +
    'The directory must be empty, or contain this site with a damaged or older database. ' +
    'Unfinished jobs are terminated, and ledger entries missing from the backup are retrieved ' +
    'from the other sites.',
  options: {
    'root-key': rootKeyOption,
    replace: { kind: 'flag', help: 'also replace a database that is not older than the backup' },
    'allow-damage': { kind: 'flag', help: 'accept a backup with damaged records, to repair later' },
  },
  examples: [
    [
      'gridnode admin restore --root-key /media/root.key /backup/2026-03-01',
      'restore a site after a disk failure',
    ],
  ],
  notes:
    'The command can be repeated after an interruption. Replaced files are moved to ' +
    'replaced-TIME/ in the data directory. Create a new backup afterwards, because older ' +
    'backups do not contain the new keys.',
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
    allowDamage: args.flag('allow-damage'),
  })
  const unused = done.unusedConfig
  return await printRecovered(context, done, [
    ...(done.replaced === undefined ? [] : [`the replaced files are in ${done.replaced}`]),
    ...(done.keptConfig === undefined
      ? []
      : [`the site still uses ${done.keptConfig}, not the backup's configuration`]),
    ...(unused
      ? [
          ...wrap(
            `warning: the site uses the backup's configuration, not ${unused.path}: ${unused.reason}`,
            80,
          ),
          `to use that file again: ${context.suggest('init', '--config', shellWord(unused.path))}`,
        ]
      : []),
  ])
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
  return `run 'gridnode admin backup' after starting the daemon: ${keys} is not backed up yet${root}`
}

export async function recoverLedger(context: Context): Promise<number> {
  const { args, directory, terminal } = context
  requireLocal(directory, 'ledger recover')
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
  const { from: source } = done
  const lines = [
    `${done.site} is now in epoch ${done.epoch}: new statement, log and witness keys in ` +
      done.keys,
    source === undefined
      ? `retained ${plural(done.entries, 'entry', 'entries')} of its ledger`
      : `imported ${plural(source.taken, 'entry', 'entries')} of ${source.entries} from the ` +
        `ledger of ${source.site}`,
    `terminated: ${plural(done.jobsEnded, 'unfinished job')} (owners must resubmit), ` +
      `${plural(done.tranchesEnded, 'guest tranche')}`,
    ...wrap(
      'missing ledger entries are retrieved from the peers ' +
        `(${done.peers.join(', ') || 'none'}) once the daemon is running. No new work is started ` +
        "with a peer until it has reconciled, even if it never reconnects; 'gridnode sites peers' " +
        'shows the peers that have not.',
      80,
    ),
    ...notes,
    backupReminder(context, done.keys),
    `next: ${context.suggest('start')}`,
  ]
  return printResult(context, done, () => `${lines.join('\n')}\n`)
}

export async function rotateKeys(context: Context): Promise<number> {
  const { directory } = context
  requireLocal(directory, 'ledger rotate')
  const { rotate } = await import('../../../node/site/repair.ts')
  const done = await rotate({ directory, rootKey: rootKeyOf(context) })
  return printResult(
    context,
    done,
    () =>
      `${done.site} has new statement and witness keys in ${done.keys}. Existing signatures ` +
      'remain valid;\neach peer rejects new signatures by the old keys as soon as it is ' +
      `notified\n${backupReminder(context, done.keys)}\nnext: ${context.suggest('start')}\n`,
  )
}

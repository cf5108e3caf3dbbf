// Emulates `sshare` and `sacctmgr`, which list the caller's projects as Slurm accounts. A job may
// use any other account name as a label, so a site without projects lists nothing.

import type { Context } from '../../base/command.ts'
import { exitCodes } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { requestAccount } from '../../jobs/account-query.ts'
import { badUsage, getopt, type Parsed } from '../batch/getopt.ts'
import { federationCluster } from './clusters.ts'
import { qos } from './fields.ts'

/** Values by lowercase field name. Field names may be abbreviated; the first match is used. */
type Row = Readonly<Record<string, string>>

export async function sshare(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'sshare',
    options: [
      'noheader n',
      'parsable p',
      'parsable2 P',
      'format o =',
      'accounts A =',
      'users u =',
      'all a',
      'long l',
      'Users U',
      'clusters M =',
      'partition m',
      'verbose v',
    ],
  })
  const rows = await associations(context, 'sshare', {
    users: parsed.value('users'),
    accounts: parsed.value('accounts'),
  })
  const format = parsed.value('format') ?? 'Account,User,RawShares,NormShares,RawUsage,FairShare'
  return print(context, { format, rows, parsed })
}

export async function sacctmgr(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'sacctmgr',
    options: [
      'noheader n',
      'parsable p',
      'parsable2 P',
      'associations s',
      'immediate i',
      'quiet Q',
      'readonly r',
      'verbose v',
    ],
  })
  const [verb = '', word = '', ...terms] = parsed.operands
  const entity = /^(assoc|user|account|qos|cluster)/i.exec(word)?.[1]!.toLowerCase()
  if (!/^(show|list)$/i.test(verb) || entity === undefined) {
    throw badUsage(
      'sacctmgr',
      `'${parsed.operands.join(' ')}' is not supported by gridnode; use show user, account, ` +
        'association, cluster or qos',
    )
  }
  const term = (name: string): string | undefined =>
    terms.find((one) => new RegExp(`^${name}s?=`, 'i').test(one))?.replace(/^\w+=/, '')
  const name = term('name') ?? terms.find((one) => !/=|^(where|with[a-z]+|tree)$/i.test(one))
  const rows =
    entity === 'qos' || entity === 'cluster'
      ? []
      : await associations(context, 'sacctmgr', {
          users: term('user') ?? (entity === 'user' ? name : undefined),
          accounts: term('account') ?? (entity === 'account' ? name : undefined),
        })
  const defaultFormat =
    entity === 'user' ? 'User,Account' : entity === 'assoc' ? 'Cluster,Account,User' : 'Account'
  return print(context, { format: term('format') ?? defaultFormat, rows, parsed })
}

/**
 * Lists the caller's accounts in lowercase, as Slurm stores them. The daemon returns only the
 * user's own projects.
 */
async function associations(
  context: Context,
  command: string,
  { users, accounts }: Readonly<Record<'users' | 'accounts', string | undefined>>,
): Promise<readonly Row[]> {
  const user = userName(context.terminal)
  const named = users?.split(',') ?? [user]
  if (named.some((one) => one !== user)) {
    await context.terminal.err.write(`${command}: warning: only your own accounts are listed\n`)
  }
  if (!named.includes(user)) return []
  const { projects = [] } = await requestAccount(context, '')
  return projects
    .map((project) => project.toLowerCase())
    .toSorted()
    .filter((account) => accounts?.toLowerCase().split(',').includes(account) ?? true)
    .map((account) => ({ account, user, cluster: federationCluster, qos }))
}

async function print(
  { terminal }: Context,
  {
    format,
    rows,
    parsed,
  }: {
    readonly format: string
    readonly rows: readonly Row[]
    readonly parsed: Parsed
  },
): Promise<number> {
  const names = format.split(',').map((field) => field.replace(/%.*/, ''))
  const cells = rows.map((row) =>
    names.map(
      (name) =>
        Object.entries(row).find(
          ([field]) => name !== '' && field.startsWith(name.toLowerCase()),
        )?.[1] ?? '',
    ),
  )
  // Names are never truncated, because a partial account name is useless to a caller.
  const widths = names.map((name, at) =>
    Math.max(10, name.length, ...cells.map((line) => line[at]!.length)),
  )
  const isParsable = parsed.has('parsable') || parsed.has('parsable2')
  const head = parsed.has('noheader')
    ? []
    : isParsable
      ? [names]
      : [names, widths.map((width) => '-'.repeat(width))]
  await terminal.out.write(
    [...head, ...cells]
      .map((line) =>
        isParsable
          ? `${line.join('|')}${parsed.has('parsable') ? '|' : ''}\n`
          : `${line.map((cell, at) => cell.padStart(widths[at]!)).join(' ')} \n`,
      )
      .join(''),
  )
  return exitCodes.done
}

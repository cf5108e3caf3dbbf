// `sshare` and `sacctmgr`: list the caller's projects as Slurm accounts. A job may name any other
// account as a label, so a site without projects lists nothing.

import type { Context } from '../../base/command.ts'
import { exitCodes } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { askAccount } from '../../jobs/account-query.ts'
import { badUsage, getopt, type Parsed } from '../batch/getopt.ts'
import { federationCluster } from './clusters.ts'
import { qos } from './fields.ts'

/** Values by field name in lower case. A field may be abbreviated, and the first match counts. */
type Row = Readonly<Record<string, string>>

export async function sshare(context: Context, args: readonly string[]): Promise<number> {
  const asked = getopt(args, {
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
    users: asked.value('users'),
    accounts: asked.value('accounts'),
  })
  const format = asked.value('format') ?? 'Account,User,RawShares,NormShares,RawUsage,FairShare'
  return print(context, { format, rows, asked })
}

export async function sacctmgr(context: Context, args: readonly string[]): Promise<number> {
  const asked = getopt(args, {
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
  const [verb = '', word = '', ...terms] = asked.operands
  const entity = /^(assoc|user|account|qos|cluster)/i.exec(word)?.[1]!.toLowerCase()
  if (!/^(show|list)$/i.test(verb) || entity === undefined) {
    throw badUsage(
      'sacctmgr',
      `'${asked.operands.join(' ')}' is not done by gridnode; ` +
        'show user, account, association, cluster and qos are',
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
  const usual =
    entity === 'user' ? 'User,Account' : entity === 'assoc' ? 'Cluster,Account,User' : 'Account'
  return print(context, { format: term('format') ?? usual, rows, asked })
}

/** The daemon tells a user only of their own projects. Slurm keeps accounts in lower case. */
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
  const { projects = [] } = await askAccount(context, '')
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
    asked,
  }: {
    readonly format: string
    readonly rows: readonly Row[]
    readonly asked: Parsed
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
  // Names are not cut, because the beginning of an account is of no use to a caller.
  const widths = names.map((name, at) =>
    Math.max(10, name.length, ...cells.map((line) => line[at]!.length)),
  )
  const isParsable = asked.has('parsable') || asked.has('parsable2')
  const head = asked.has('noheader')
    ? []
    : isParsable
      ? [names]
      : [names, widths.map((width) => '-'.repeat(width))]
  await terminal.out.write(
    [...head, ...cells]
      .map((line) =>
        isParsable
          ? `${line.join('|')}${asked.has('parsable') ? '|' : ''}\n`
          : `${line.map((cell, at) => cell.padStart(widths[at]!)).join(' ')} \n`,
      )
      .join(''),
  )
  return exitCodes.done
}

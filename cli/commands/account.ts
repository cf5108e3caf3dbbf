// `gridnode account`: the user's name at a site, and the keys by which the site knows them.

import { hostname } from 'node:os'
import { resolve } from 'node:path'
import type { AccountResponse, KeyRow } from '../../node/http/api/users.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { signUser } from '../../protocol/rules/jobs/users/user-note.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure, type CommandFailure } from '../base/failure.ts'
import { readKeyFile } from '../base/key-file.ts'
import { day, jsonText, plural, printable, table } from '../base/output.ts'
import { signWithSsh } from '../base/sign-ssh.ts'
import { freshNonce, openUser } from '../base/user-key.ts'
import { askAccount } from '../jobs/account-query.ts'
import { allowanceTable } from '../jobs/allowance-table.ts'
import { allowanceText } from '../jobs/allowance-text.ts'
import { valueOf } from '../jobs/job-home.ts'

export const account: Command = {
  usage: [
    '[options] [@SITE]',
    'keys [@SITE]',
    'keys add FILE.pub',
    'keys remove KEY',
    'claim @SITE --ssh FILE',
  ],
  about:
    'Shows who you are at a site, what you may still spend, and the keys by which it knows you. ' +
    'Nobody signs up: the first command makes a key, and the login of the machine proves that it ' +
    'is yours. All keys of one person control the same jobs. An SSH key that you add can vouch ' +
    'for you from other machines and at other sites.',
  options: {
    ssh: {
      kind: 'value',
      value: 'FILE',
      help: 'with claim: the SSH key that vouches (its .pub file will do with an agent)',
    },
  },
  examples: [
    ['gridnode account', 'who you are here'],
    ['gridnode account keys add ~/.ssh/id_ed25519.pub', 'let this SSH key vouch for further keys'],
    ['gridnode account claim @a.example --ssh ~/.ssh/id_ed25519', 'be known at a.example, too'],
    ['gridnode account keys remove 5f3c', 'take back a key that was lost or stolen'],
  ],
  run: runAccount,
}

async function runAccount(context: Context): Promise<number> {
  const words = [...context.args.words]
  const at = words.findIndex((word) => word.startsWith('@'))
  const site = at < 0 ? '' : words.splice(at, 1)[0]!.slice(1)
  const ssh = context.args.value('ssh')
  const [verb, what, value, ...more] = words
  if (more.length > 0 || (ssh !== undefined && verb !== 'claim')) throw wrongUsage()
  if (verb === 'claim' && what === undefined) return claim(context, site, ssh)
  if (verb !== undefined && verb !== 'keys') throw wrongUsage()
  const keys = what === undefined ? undefined : changeOf(context, what, value)
  const answer = await askAccount(context, site, keys && { keys })
  return show(context, answer, verb === 'keys')
}

function wrongUsage(): CommandFailure {
  return usageFailure(
    'expected: gridnode account, account keys, account keys add FILE.pub, ' +
      'account keys remove KEY, or account claim @SITE --ssh FILE',
  )
}

function changeOf(
  { terminal }: Context,
  what: string,
  value: string | undefined,
): { readonly add: string } | { readonly remove: string } {
  if (value === undefined || (what !== 'add' && what !== 'remove')) throw wrongUsage()
  if (what === 'remove') {
    if (/^[0-9a-f]{4,64}$/.test(value)) return { remove: value }
    throw usageFailure(`expected the beginning of a key, 4 or more of 0-9 and a-f, got '${value}'`)
  }
  return { add: readKeyFile(terminal, value) }
}

async function claim(context: Context, site: string, ssh: string | undefined): Promise<number> {
  if (site === '' || ssh === undefined) throw wrongUsage()
  const { terminal } = context
  const { name: user, signer } = openUser(terminal)
  const person = signUser(
    {
      user,
      key: toHex(signer.key.publicKey),
      site: site as SiteName,
      nonce: freshNonce(),
      at: terminal.nowEpochMs(),
      about: hostname().slice(0, 100),
    },
    signer,
  )
  const signature = signWithSsh(person, resolve(terminal.cwd, ssh))
  const constraint = { claim: { person, signature } }
  const answer = await valueOf<AccountResponse>(context, {
    site,
    verb: 'claim',
    job: '',
    wish: constraint,
  })
  return show(context, answer, true)
}

async function show(
  context: Context,
  answer: AccountResponse,
  isAboutKeys: boolean,
): Promise<number> {
  const { terminal, json } = context
  if (json) {
    await terminal.out.write(jsonText(answer))
    return exitCodes.done
  }
  const { user, site, keys, allowances } = answer
  await terminal.out.write(`${user} at ${site}, ${plural(keys.length, 'key')}\n`)
  if (!isAboutKeys && allowances.length > 0) {
    const nearly = allowances
      .filter((row) => row.nearlySpent)
      .map((row) => `nearly spent: ${printable(allowanceText(row, user))}\n`)
    await terminal.out.write(allowanceTable(context, allowances) + nearly.join(''))
  } else if (keys.length > 0) await terminal.out.write(keyTable(context, keys))
  return exitCodes.done
}

function keyTable({ terminal, style }: Context, keys: readonly KeyRow[]): string {
  const own = toHex(openUser(terminal).signer.key.publicKey)
  return table(
    [{ title: 'KEY' }, { title: 'HOW' }, { title: 'SINCE' }, { title: 'NOTE', shrinkTo: 10 }],
    keys.map((row) => [
      row.key.slice(0, 8),
      row.isSsh ? 'SSH key' : row.how,
      day(row.sinceEpochMs),
      noteOf(row, own),
    ]),
    { width: terminal.out.columns(), style },
  )
}

function noteOf({ key, about }: KeyRow, own: string): string {
  const parts = [key === own ? 'this one' : '', printable(about)]
  return parts.filter((part) => part !== '').join(', ') || '-'
}

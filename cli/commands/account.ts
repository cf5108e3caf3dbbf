// `gridnode account`: shows the user's name and allowance at a site, and manages their keys.

import { resolve } from 'node:path'
import { needsAttention, type AccountResponse, type KeyRow } from '../../protocol/api/users.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { formatBytes, plural } from '../../protocol/base/units.ts'
import { loginKeyPrefix } from '../../protocol/rules/jobs/users/token.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { usageFailure, type CommandFailure } from '../base/failure.ts'
import { readKeyFile } from '../base/key-file.ts'
import { signOwnKey } from '../base/login-proof.ts'
import { clockText, day, itemTable, printable } from '../base/output.ts'
import { signWithSsh } from '../base/sign-ssh.ts'
import { freshNonce, openUser } from '../base/user-key.ts'
import { requestAccount } from '../jobs/account-query.ts'
import { allowanceTable } from '../jobs/allowance-table.ts'
import { allowanceWarning } from '../jobs/allowance-text.ts'
import { requestValue } from '../jobs/job-home.ts'
import { addLogin } from '../jobs/key-requests.ts'
import { hangingText } from '../submit/notes.ts'

export const account: Command = {
  usage: [
    '[options] [@SITE]',
    'keys [@SITE]',
    'keys add FILE.pub',
    'keys add [--admin] gnk1.…',
    'keys remove KEY',
    'claim @SITE --ssh FILE',
  ],
  about:
    'Shows your user name, remaining allocation and registered keys at a site, and your share ' +
    'of its open jobs and stored results. No sign-up is ' +
    'required: your first command generates a key, which is verified through your login on ' +
    'this machine. All keys of a user control the same jobs. An SSH key added to your account ' +
    'can authorize new keys on other machines and at other sites. ' +
    "'keys add gnk1.…' approves the key that 'gridnode login' printed on another machine.",
  options: {
    admin: { kind: 'flag', help: "keys add: approve an administrator's login, for 12 hours" },
    ssh: {
      kind: 'value',
      value: 'FILE',
      help: 'claim: the authorizing SSH key (or its .pub file, with an agent)',
    },
  },
  examples: [
    ['gridnode account', 'show your account at this site'],
    ['gridnode account keys add ~/.ssh/id_ed25519.pub', 'allow this SSH key to authorize new keys'],
    ['gridnode account claim @a.example --ssh ~/.ssh/id_ed25519', 'register your key at a.example'],
    ['gridnode account keys remove 5f3c', 'revoke a lost or stolen key'],
  ],
  run: runAccount,
}

async function runAccount(context: Context): Promise<number> {
  const positionals = [...context.args.words]
  const at = positionals.findIndex((word) => word.startsWith('@'))
  const site = at < 0 ? '' : positionals.splice(at, 1)[0]!.slice(1)
  const ssh = context.args.value('ssh')
  const [action, what, value, ...more] = positionals
  if (more.length > 0 || (ssh !== undefined && action !== 'claim')) throw invalidUsage()
  if (context.args.flag('admin') && (what !== 'add' || !value?.startsWith(loginKeyPrefix))) {
    throw usageFailure("--admin applies only to 'gridnode account keys add gnk1.…'")
  }
  if (action === 'claim' && what === undefined) return claim(context, site, ssh)
  if (action !== undefined && action !== 'keys') throw invalidUsage()
  const isLogin = what === 'add' && value?.startsWith(loginKeyPrefix) === true
  if (isLogin && site === '') return approveLogin(context, value)
  if (isLogin) throw usageFailure(`a login key must be added at ${site} itself, without @SITE`)
  const keys = what === undefined ? undefined : changeOf(context, what, value)
  const response = await requestAccount(context, site, keys && { keys })
  return printResult(context, response, () => accountText(context, response, action === 'keys'))
}

function invalidUsage(): CommandFailure {
  return usageFailure(
    'expected: gridnode account, account keys, account keys add FILE.pub|gnk1.…, ' +
      'account keys remove KEY, or account claim @SITE --ssh FILE',
  )
}

function changeOf(
  { terminal }: Context,
  what: string,
  value: string | undefined,
): { readonly add: string } | { readonly remove: string } {
  if (value === undefined || (what !== 'add' && what !== 'remove')) throw invalidUsage()
  if (what === 'remove') {
    if (/^[0-9a-f]{4,64}$/.test(value)) return { remove: value }
    throw usageFailure(`expected a key prefix of at least 4 hexadecimal digits, got '${value}'`)
  }
  return { add: readKeyFile(terminal, value) }
}

async function approveLogin(context: Context, word: string): Promise<number> {
  const { terminal, args } = context
  const added = await addLogin(context, word, { isAdmin: args.flag('admin') })
  const { user, site, key, about, isAdmin, untilEpochMs } = added
  const until =
    untilEpochMs === undefined ? '' : ` until ${clockText(untilEpochMs, terminal.nowEpochMs())}`
  return printResult(
    context,
    added,
    () =>
      `${printable(about) || 'the machine'} is logged in as ${user}` +
      `${isAdmin ? ' (administrator)' : ''} at ${site}${until}\n` +
      `to revoke: ${context.suggest('account', 'keys', 'remove', key.slice(0, 8))}\n`,
  )
}

async function claim(context: Context, site: string, ssh: string | undefined): Promise<number> {
  if (site === '' || ssh === undefined) throw invalidUsage()
  const { terminal } = context
  const person = signOwnKey(terminal, { site, nonce: freshNonce() })
  const signature = signWithSsh(person, resolve(terminal.cwd, ssh))
  const params = { claim: { person, signature } }
  const response = await requestValue(context, { site, verb: 'claim', job: '', params })
  return printResult(context, response, () => accountText(context, response, true))
}

function accountText(context: Context, response: AccountResponse, isAboutKeys: boolean): string {
  const { user, site, keys, allowances, share } = response
  let text = `${user} at ${site}, ${plural(keys.length, 'key')}\n`
  if (!isAboutKeys && share && share.openJobs + share.resultBytes > 0) {
    text +=
      `open jobs: ${share.openJobs} of ${share.openJobsMax}; ` +
      (share.inputBytes ? `inputs: ${formatBytes(share.inputBytes)}; ` : '') +
      `results: ${formatBytes(share.resultBytes)} of ${formatBytes(share.resultBytesMax)}\n`
  }
  if (!isAboutKeys && allowances.every(({ project }) => project !== undefined)) {
    text += "credits: no personal limit; 'gridnode billing report' shows your spending\n"
  }
  if (!isAboutKeys && allowances.length > 0) {
    const nearly = allowances
      .filter(needsAttention)
      .map((row) =>
        hangingText(printable(allowanceWarning(row, user)), context.terminal.out.columns()),
      )
    return text + allowanceTable(context, allowances) + nearly.join('')
  }
  return keys.length > 0 ? text + keyTable(context, keys) : text
}

function keyTable(context: Context, keys: readonly KeyRow[]): string {
  const own = toHex(openUser(context.terminal).signer.key.publicKey)
  return itemTable(context, keys, [
    { title: 'KEY', cell: (row) => row.key.slice(0, 8) },
    { title: 'HOW', cell: (row) => (row.isSsh ? 'SSH key' : row.how) },
    { title: 'SINCE', cell: (row) => day(row.sinceEpochMs) },
    { title: 'NOTE', shrinkTo: 10, cell: (row) => noteOf(row, own) },
  ])
}

function noteOf({ key, about, untilEpochMs }: KeyRow, own: string): string {
  const parts = [
    key === own ? 'current key' : '',
    printable(about),
    untilEpochMs === undefined ? '' : `expires ${day(untilEpochMs)}`,
  ]
  return parts.filter((part) => part !== '').join(', ') || '-'
}

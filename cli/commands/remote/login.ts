// `gridnode login` and `gridnode logout`: create and revoke this machine's key for a remote site
// [LOGIN-1].
//
// A login is a directory with the key and remote.toml. Until the site has accepted the key, the file
// is named pending.toml, so that a later attempt continues with the same key and the same site key.

import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { basename, dirname, join } from 'node:path'
import type { KeyInfo } from '../../../protocol/api/tokens.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { parseSiteName } from '../../../protocol/base/ids.ts'
import {
  formatRemoteSite,
  parseRemoteAddress,
  remoteAddressesMax,
  remoteSiteFile,
  type RemoteSite,
} from '../../../protocol/rules/jobs/users/remote-site.ts'
import { encodeLoginKey } from '../../../protocol/rules/jobs/users/token.ts'
import { siteClient } from '../../base/client.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import {
  exitCodes,
  failure,
  hasCode,
  isUnreachable,
  messageOf,
  unreachable,
  usageFailure,
} from '../../base/failure.ts'
import { day, printable } from '../../base/output.ts'
import { connectToAny, describeGateway } from '../../base/remote/connection.ts'
import { loginKeyPath, readRemoteSite } from '../../base/remote/site-files.ts'
import { runBySsh } from '../../base/remote/ssh.ts'
import { loginDirectories, loginsDirectory, siteFileIn } from '../../base/site-selection.ts'
import type { Terminal } from '../../base/terminal.ts'
import { openKey } from '../../base/user-key.ts'
import { logOut, requestOwnKey, vouchForAdder } from '../../jobs/key-requests.ts'

export const login: Command = {
  usage: ['[options] ADDRESS...'],
  about:
    'Creates a key on this machine for a site that runs elsewhere, and waits until the key is ' +
    'added to your account there. Afterwards, commands on this machine act on that site. ' +
    'ADDRESS is HOST[:PORT] (default port 7700), https://HOST/PATH or ssh://[USER@]HOST[:PORT]. ' +
    'Give several addresses if the daemon may run on one of several machines.',
  options: {},
  examples: [
    ['gridnode login head.a.example', "connect to the site's port; requires api.remote"],
    ['gridnode login https://grid.a.example/', "connect through the site's web server"],
    ['gridnode login ssh://ada@login1.a.example', 'connect by ssh; the site needs no open port'],
  ],
  notes:
    'The key is stored in ~/.config/gridnode/sites/SITE/. The most recent login is the default ' +
    'site; select another with --dir, or by logging in to it again.',
  run: runLogin,
}

export const logout: Command = {
  usage: ['[options] [SITE]'],
  about:
    "Revokes the key that 'gridnode login' created, and deletes it from this machine. Your jobs " +
    'are not affected. The default is the most recent login.',
  options: {
    force: { kind: 'flag', help: 'delete the key even if the site cannot revoke it' },
  },
  examples: [['gridnode logout a.example', 'log out of a.example']],
  run: runLogout,
}

const defaultPort = 7700
const pendingFile = 'pending.toml'
const pollMs = 2_000
const waitMsMax = 15 * 60_000
const describeMs = 20_000

async function runLogin(context: Context): Promise<number> {
  const { terminal, args } = context
  if (args.value('dir') !== undefined) throw usageFailure('login does not take --dir')
  const remote = await findSite(addressesOf(args.words), terminal)
  const directory = join(loginsDirectory(terminal), remote.site)
  const [complete, pending] = [siteFileIn(directory), join(directory, pendingFile)]
  const known = [complete, pending].find((path) => existsSync(path))
  if (known !== undefined && readRemoteSite(known).key !== remote.key) {
    throw failure(
      'other_site',
      `${remote.addresses[0]} presents a different key for ${remote.site} than at your last ` +
        'login; nothing was sent. If the administrator confirms that the key has changed, run ' +
        `'gridnode logout --force ${remote.site}' and log in again.`,
    )
  }
  let accepted = known === undefined ? undefined : await loginAt(context, directory, remote)
  if (!accepted) {
    // A key that was revoked or has expired is never used again.
    if (known === complete) rmSync(directory, { recursive: true })
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    writeFileSync(pending, formatRemoteSite(remote), { mode: 0o600 })
    accepted = await register(context, directory, remote)
  }
  const { user, untilEpochMs } = accepted
  // The site names the key to vouch for, so a completed login never does this again.
  if (!existsSync(complete)) {
    await vouchForAdder(contextAt(context, directory, { ...remote, user }), accepted)
  }
  writeFileSync(pending, formatRemoteSite({ ...remote, user }), { mode: 0o600, flush: true })
  renameSync(pending, join(directory, remoteSiteFile))
  const until = untilEpochMs === undefined ? '' : ` until ${day(untilEpochMs)}`
  await printResult(
    context,
    { site: remote.site, user, untilEpochMs, directory },
    () => `You are ${user} at ${remote.site}${until}.\n`,
  )
  await warnOfPrecedence(terminal, directory)
  return exitCodes.done
}

function addressesOf(words: readonly string[]): readonly string[] {
  const forms = 'HOST[:PORT], https://HOST/PATH or ssh://[USER@]HOST'
  if (words.length === 0 || words.length > remoteAddressesMax) {
    throw usageFailure(
      `expected the address of a site: ${forms}. For the web console, use 'gridnode open'.`,
    )
  }
  return words.map((word) => {
    const address = [word, `${word}:${defaultPort}`].find((one) => parseRemoteAddress(one))
    if (address !== undefined) return address
    const hint = /^[\w.-]+@[\w.-]+$/.test(word) ? `. Did you mean ssh://${word}?` : ''
    throw usageFailure(`invalid address '${word}': expected ${forms}${hint}`)
  })
}

/** Learns the site's name and key. The site confirms the key when it accepts the login key. */
async function findSite(addresses: readonly string[], terminal: Terminal): Promise<RemoteSite> {
  const connection = await connectToAny(addresses, { terminal, key: undefined }).catch(
    (error: unknown) => {
      if (!isUnreachable(error)) throw error
      const isSsh = addresses.some((one) => one.startsWith('ssh:'))
      const hint = isSsh ? '' : ". If a firewall is in the way, use 'gridnode login ssh://HOST'."
      throw unreachable(`cannot connect to ${error.message}${hint}`)
    },
  )
  try {
    const { address, key } = connection
    const site =
      connection.site ?? (await describeGateway(connection, AbortSignal.timeout(describeMs))).site
    if (parseSiteName(site) && /^[0-9a-f]{64}$/.test(key)) return { site, key, addresses }
    throw failure('malformed', `${address} does not respond like a gridnode site`)
  } finally {
    connection.socket.destroy()
  }
}

function contextAt({ terminal }: Context, directory: string, remote: RemoteSite) {
  // The site takes the user's name from its record of the key.
  const credentials = { user: remote.user ?? '-', key: loginKeyPath(directory) }
  const site = { directory, terminal: { ...terminal, credentials }, isLocal: false, remote }
  const client = siteClient(site, { retries: false })
  return { terminal: site.terminal, client: () => client }
}

/** Returns undefined if the site does not accept the key. */
async function loginAt(
  context: Context,
  directory: string,
  remote: RemoteSite,
): Promise<KeyInfo | undefined> {
  try {
    return await requestOwnKey(contextAt(context, directory, remote))
  } catch (error) {
    if (hasCode(error, 'no_login')) return undefined
    throw error
  }
}

async function register(context: Context, directory: string, remote: RemoteSite): Promise<KeyInfo> {
  const { terminal } = context
  const key = openKey(loginKeyPath(directory))
  const word = encodeLoginKey(key, { machine: hostname(), siteKey: remote.key })
  const ssh = remote.addresses.map(parseRemoteAddress).find((one) => one?.kind === 'ssh')
  if (ssh) await runBySsh(ssh, terminal, ['account', 'keys', 'add', word])
  else {
    await terminal.err.write(
      `On a machine where ${remote.site} already knows you, run:\n` +
        `  gridnode account keys add ${word}\n` +
        `Without an account there, send the ${word.slice(0, 5)} key to its administrator. Waiting...\n`,
    )
  }
  const deadlineEpochMs = terminal.nowEpochMs() + (ssh ? 0 : waitMsMax)
  for (;;) {
    const isLast = terminal.nowEpochMs() >= deadlineEpochMs
    const accepted = await loginAt(context, directory, remote).catch((error: unknown) => {
      if (isLast || !(isUnreachable(error) || hasCode(error, 'busy'))) throw error
    })
    if (accepted) return accepted
    if (isLast) {
      throw failure(
        'no_login',
        `${remote.site} has not accepted the key yet. Once it has been added, repeat this command.`,
      )
    }
    await terminal.sleep(pollMs)
  }
}

async function warnOfPrecedence(terminal: Terminal, directory: string): Promise<void> {
  const own = join(terminal.env['HOME'] ?? '', '.gridnode')
  const other =
    ['GRIDNODE_TOKEN', 'GRIDNODE_TOKEN_FILE', 'GRIDNODE_DIR'].find((name) => terminal.env[name]) ??
    (existsSync(join(own, 'gridnode.toml')) ? own : undefined)
  if (other === undefined || terminal.env[other] === directory) return
  await terminal.err.write(
    `note: ${other} still selects the default site; use --dir ${directory} for this one\n`,
  )
}

async function runLogout(context: Context): Promise<number> {
  const { terminal, args } = context
  const directory = loginToEnd(context)
  const file = [siteFileIn(directory), join(directory, pendingFile)].find(existsSync)
  const site = basename(directory)
  let isRevoked = true
  try {
    await logOut(contextAt(context, directory, readRemoteSite(file ?? '')))
  } catch (error) {
    isRevoked = hasCode(error, 'no_login')
    if (!isRevoked && !args.flag('force')) {
      throw failure(
        'not_revoked',
        `the key was not revoked: ${messageOf(error).replace(/\.$/, '')}. Try again later, or delete it with --force.`,
      )
    }
  }
  if (!isRevoked) {
    const key = toHex(openKey(loginKeyPath(directory)).publicKey).slice(0, 8)
    await terminal.err.write(
      `warning: ${printable(site)} did not revoke the key; run 'gridnode account keys remove ${key}' there\n`,
    )
  }
  rmSync(directory, { recursive: true })
  return printResult(context, { site, isRevoked }, () => `Logged out of ${site}.\n`)
}

/** Returns only a directory that `login` has created, because it is deleted. */
function loginToEnd({ terminal, args, directory }: Context): string {
  const [site, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected one site, got ${args.words.length}`)
  const parent = loginsDirectory(terminal)
  const logins = loginDirectories(terminal)
  const named = site === undefined ? undefined : join(parent, site)
  const chosen = named ?? (args.value('dir') === undefined ? logins[0] : directory)
  if (chosen !== undefined && dirname(chosen) === parent && existsSync(loginKeyPath(chosen))) {
    return chosen
  }
  const names = logins.map((path) => basename(path)).join(', ')
  throw failure(
    'no_login',
    names === ''
      ? 'you are not logged in to any site'
      : `no such login; you are logged in to ${names}`,
  )
}

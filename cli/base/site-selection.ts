// Selects the site on which a command acts [GATE-4]. In order of precedence: --dir, GRIDNODE_TOKEN,
// GRIDNODE_TOKEN_FILE, GRIDNODE_DIR, ~/.gridnode if it is a site, the most recent login, and the
// data directory of the RPM or DEB.

import { existsSync, lstatSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import type { RemoteSite } from '../../protocol/rules/jobs/users/remote-site.ts'
import { failure, usageFailure } from './failure.ts'
import type { Terminal } from './terminal.ts'

/** The user at a remote site. The key is a token's seed, or the path of a login's key file. */
interface Credentials {
  readonly user: string
  readonly key: Uint8Array | string
}

export interface SiteTerminal extends Terminal {
  /** Replaces the account's own name and key. It is not in `env`, which jobs inherit. */
  readonly credentials?: Credentials
}

export interface SelectedSite {
  /** For a token, this path only names the site and does not exist. */
  readonly directory: string
  readonly terminal: SiteTerminal
  /** False if the site's data directory is on another machine. */
  readonly isLocal: boolean
  /** A local site has this too if its directory names addresses to try when the socket is dead. */
  readonly remote?: RemoteSite
}

/** Returns the path of the file that describes a remote site, which may not exist. */
export function siteFileIn(directory: string): string {
  // Local commands do not load the module of `remoteSiteFile`.
  return join(directory, 'remote.toml')
}

export async function selectSite(
  chosen: string | undefined,
  terminal: Terminal,
): Promise<SelectedSite> {
  const { env } = terminal
  let { directory } = localSite(chosen, terminal)
  // Helper processes pass the directory of a token as --dir.
  const isTokenChosen = chosen === undefined || directory.startsWith(tokensDirectory(terminal))
  if (isTokenChosen && (env['GRIDNODE_TOKEN'] || env['GRIDNODE_TOKEN_FILE'])) {
    const { tokenSite } = await import('./remote/site-files.ts')
    const { remote, credentials, id } = await tokenSite(terminal)
    // Tokens may see different jobs, so each needs its own agent to copy results back.
    directory = join(tokensDirectory(terminal), `${remote.site}-${id}`)
    return { directory, terminal: { ...terminal, credentials }, isLocal: false, remote }
  }
  if ((chosen ?? env['GRIDNODE_DIR']) === undefined && !isSite(personalDirectory(terminal))) {
    directory = loginDirectories(terminal)[0] ?? directory
  }
  if (!existsSync(siteFileIn(directory))) return { directory, terminal, isLocal: true }
  const { readRemoteSite, loginKeyPath } = await import('./remote/site-files.ts')
  const remote = readRemoteSite(siteFileIn(directory))
  const { user } = remote
  if (user === undefined) return { directory, terminal, isLocal: hasDaemon(directory), remote }
  const credentials = { user, key: loginKeyPath(directory) }
  return { directory, terminal: { ...terminal, credentials }, isLocal: false, remote }
}

/**
 * Selects a data directory, ignoring tokens and logins.
 *
 * @param command if set, a remote site is an error that names this command
 */
export function localSite(
  chosen: string | undefined,
  terminal: Terminal,
  command?: string,
): SelectedSite {
  const { env, cwd } = terminal
  const named = chosen ?? env['GRIDNODE_DIR']
  if (named === '') throw usageFailure('the data directory path is empty; use --dir DIR')
  const directory = named === undefined ? defaultDirectory(terminal, command) : resolve(cwd, named)
  if (command !== undefined) requireLocal(directory, command)
  return { directory, terminal, isLocal: true }
}

/** @throws `local_only` if the directory describes a site on another machine */
export function requireLocal(directory: string, command: string): void {
  if (process.platform !== 'linux') {
    throw failure('local_only', `${command} requires Linux; use 'gridnode login' to reach a site`)
  }
  if (hasDaemon(directory) || !existsSync(siteFileIn(directory))) return
  throw failure(
    'local_only',
    `${command} works only on the machine of the daemon, and ${directory} is a remote site`,
  )
}

export function configDirectory({ env }: Terminal): string {
  return join(env['XDG_CONFIG_HOME'] || join(env['HOME'] || homedir(), '.config'), 'gridnode')
}

/** Contains one directory for each site at which the user has logged in. */
export function loginsDirectory(terminal: Terminal): string {
  return join(configDirectory(terminal), 'sites')
}

/** Returns the directories of completed logins, the most recent first. */
export function loginDirectories(terminal: Terminal): readonly string[] {
  const parent = loginsDirectory(terminal)
  if (!existsSync(parent)) return []
  return readdirSync(parent)
    .map((name) => join(parent, name))
    .filter((path) => existsSync(siteFileIn(path)))
    .map((path) => ({ path, epochMs: statSync(siteFileIn(path)).mtimeMs }))
    .toSorted((a, b) => b.epochMs - a.epochMs)
    .map(({ path }) => path)
}

/**
 * Returns the data directory of the RPM or DEB, if it exists. A file in the installation names it,
 * because sudo, cron and Ansible read no login profile. A checkout lacks that file, so its commands
 * and tests never select a production site on the same machine.
 */
export function packagedDirectory(): string | undefined {
  const file = new URL('../../data-directory', import.meta.url)
  if (!existsSync(file)) return undefined
  const directory = readFileSync(file, 'utf8').trim()
  return existsSync(directory) ? directory : undefined
}

function defaultDirectory(terminal: Terminal, command: string | undefined): string {
  const [personal, packaged] = [personalDirectory(terminal), packagedDirectory()]
  if (packaged === undefined || isSite(personal)) return personal
  if (command !== 'init') return packaged
  // Other users cannot create the machine's site, but may create one of their own.
  const uid = process.getuid?.()
  return uid === 0 || uid === statSync(packaged).uid ? packaged : personal
}

function personalDirectory({ env }: Terminal): string {
  return join(env['HOME'] ?? homedir(), '.gridnode')
}

function tokensDirectory(terminal: Terminal): string {
  return join(configDirectory(terminal), 'tokens/')
}

function isSite(directory: string): boolean {
  return hasDaemon(directory) || existsSync(siteFileIn(directory))
}

function hasDaemon(directory: string): boolean {
  return hasConfig(directory) || existsSync(join(directory, 'node.sock'))
}

/** Recognizes a data directory. It follows no link, because users may lack access to the target. */
export function hasConfig(directory: string): boolean {
  try {
    lstatSync(join(directory, 'gridnode.toml'))
    return true
  } catch {
    return false
  }
}

// Creates a site: `init` creates its data directory, and either founds a federation or leaves the
// site ready to `join` one with a member's token.
//
// Invariants: init creates a complete directory or none, and never changes one that is not empty. A
// joining site verifies everything, starting from the federation's own statement. Its ledger is
// opened in one commit, which makes it a member. Until then the same token can be reused, because
// the request is identical (the genesis is stored in `join.pending`).

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join as joinPath, resolve } from 'node:path'
import { fromHex, toHex } from '../../protocol/base/crypto.ts'
import { parseSiteName, type FederationId, type SiteName } from '../../protocol/base/ids.ts'
import { isoTime } from '../../protocol/base/months.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { draft } from '../../protocol/base/tables.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { openLedger, sealFederation, sealGenesis } from '../../protocol/rules/ledger/ledger.ts'
import {
  encodeJoinRequest,
  parseJoinToken,
  readJoinResponse,
  type JoinResponse,
  type JoinToken,
} from '../../protocol/rules/ledger/membership.ts'
import { parseStatement, rootSigner } from '../../protocol/rules/ledger/statement.ts'
import { ledgerHead } from '../../protocol/rules/ledger/tables.ts'
import {
  configFileName,
  localMachine,
  parseConfig,
  readConfig,
  type Config,
} from '../config/config.ts'
import type { Machine } from '../config/fields.ts'
import { configText, type InitialConfig } from '../config/text.ts'
import { openStore, type Store } from '../store/level.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { createFile, replaceFile } from '../system/files.ts'
import { advice, ownAddresses, survey } from './host-environment.ts'
import { generateKeys, keyUses, readKeys, siteKeysOf, type Keys } from './identity.ts'
import { isolationAdvice } from './isolation-advice.ts'
import { refusalText, verifyJoinResponse, type Joined } from './join-response.ts'
import { fillDirectory } from './new-directory.ts'
import { databaseName, holdStoppedSite, type HeldSite } from './open-site.ts'

export type { Joined } from './join-response.ts'

const pendingName = 'join.pending'
const joinTimeoutMs = 30_000
/** How long a busy sponsor is retried. After startup it may admit no site for up to a minute. */
const busyMs = 90_000
const retryMs = 5_000
const keysInGenesis = ['log', 'statement', 'witness', 'network'] as const

interface InitOptions extends Pick<InitialConfig, 'site' | 'cores' | 'memoryBytes' | 'set'> {
  readonly directory: string
  /** Name of the federation to found; omitted for a site that will join one. */
  readonly found?: string
  /**
   * Defaults to the detected scheduler if `look` is set, and otherwise to the embedded executor.
   */
  readonly scheduler?: SchedulerKind
  /** Detects a scheduler and software on this machine and configures them. */
  readonly look?: boolean
  readonly listen?: readonly string[]
}

/** A machine without IPv6 uses only the IPv4 address. */
const defaultListen = ['/ip4/0.0.0.0/tcp/7700', '/ip6/::/tcp/7700']

interface Initialized {
  readonly directory: string
  readonly configPath: string
  readonly site: SiteName
  readonly federation: FederationId | undefined
  /** Messages for the administrator about what to check next. */
  readonly notes: readonly string[]
  /** The sudo rule for job accounts, if the site needs one. */
  readonly sudoers?: string
}

/**
 * Creates the data directory of a site.
 *
 * @throws Problem `exists`, `config`, `system`; a failure leaves nothing behind
 */
export async function init(given: InitOptions): Promise<Initialized> {
  const detected = given.look ? await survey(given.scheduler, given.set) : undefined
  const options =
    detected === undefined
      ? given
      : { ...given, scheduler: detected.scheduler, set: { ...detected.set, ...given.set } }
  const directory = resolve(options.directory)
  const machine = localMachine()
  const { config, text } = plannedConfig(options, machine)
  const federationName = options.found
  if (federationName !== undefined) requireFederationName(federationName)
  try {
    const occupied = (names: readonly string[]): Problem => notEmpty(directory, names)
    const federation = await fillDirectory(directory, occupied, async (building) => {
      const keys = generateKeys(building)
      createFile(joinPath(building, configFileName), text, 0o600)
      return federationName === undefined
        ? undefined
        : await found(building, config, keys, federationName)
    })
    const { notes, sudoers } = await isolationAdvice(config, directory)
    return {
      directory,
      configPath: joinPath(directory, configFileName),
      site: config.site.name,
      federation,
      notes: [
        ...(detected?.notes ?? (await advice(config, machine))),
        ...notes,
        ...tunnelNotes(config, directory),
      ],
      ...(sudoers !== undefined && { sudoers }),
    }
  } catch (cause) {
    if (cause instanceof Problem) throw cause
    throw new Problem('system', `cannot create ${directory}: ${messageOf(cause)}`, cause)
  }
}

function tunnelNotes({ network, console }: Config, directory: string): string[] {
  if (network.url === '') return []
  const hasAccess = console.listen !== 'off' || (console.socketMode & 0o060) !== 0
  return [
    `The tunnel needs a web server that proxies ${network.url} to ` +
      `${joinPath(directory, 'console.sock')}; see 'Tunnels and proxies' in REMOTE.` +
      (hasAccess ? '' : ' If it runs under another account, set console.socket_mode = "0660".'),
  ]
}

function plannedConfig(
  options: InitOptions,
  machine: Machine,
): { readonly config: Config; readonly text: string } {
  if (!parseSiteName(options.site)) {
    throw new Problem(
      'config',
      'expected a site name of lowercase letters, digits, - and ., such as site-a.example, got ' +
        `${JSON.stringify(options.site)}`,
    )
  }
  const { listen = defaultListen, scheduler = 'embedded' } = options
  const text = configText({ ...options, listen, scheduler }, machine)
  return { config: parseConfig(text, configFileName, machine), text }
}

function requireFederationName(name: string): void {
  if (/^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$/.test(name)) return
  throw new Problem(
    'config',
    'expected a federation name of at most 63 lowercase letters, digits, - and ., got ' +
      `${JSON.stringify(name)}`,
  )
}

function notEmpty(directory: string, names: readonly string[]): Problem {
  const what = names.includes(configFileName)
    ? `${directory} is already the data directory of a site (it contains ${configFileName})`
    : `${directory} is not empty (it contains ${names.slice(0, 3).join(', ')})`
  return new Problem('exists', `${what}; nothing was changed. Choose another --dir.`)
}

/** Opens the ledger of a new federation, with this site as its founder. */
async function found(
  directory: string,
  config: Config,
  keys: Keys,
  name: string,
): Promise<FederationId> {
  const site = config.site.name
  const at = clock.now()
  const root = rootSigner(site, keys.root)
  const nonce = toHex(entropy.randomBytes(16))
  const federation = unwrap(sealFederation(root, { name, founder: site, nonce, at }))
  const fed = federation.sid
  const genesis = unwrap(sealGenesis(root, { fed, site, keys: siteKeysOf(keys), at }))
  const store = await openStore(joinPath(directory, databaseName))
  try {
    const view = draft<CoreTables>(new Map())
    unwrap(openLedger(view, site, { federation: federation.note, genesis: genesis.note }))
    view.put('federationNote', 'own', federation.note)
    const addresses = ownAddresses(config)
    const own = { site, genesis: genesis.note, policy: '', addresses, renewals: [] }
    view.put('members', site, own)
    await store.commit(view.writes())
  } finally {
    await store.close()
  }
  return fed
}

/**
 * Unwraps the outcome of a local statement. Only a name that the configuration allows but the
 * ledger does not could cause a refusal.
 */
function unwrap<T>(outcome: Outcome<T, { readonly reason: string }>): T {
  if (outcome.ok) return outcome.value
  const why = refusalText(outcome.refusal)
  throw new Problem('config', `the ledger rejected its initial entries: ${why}`)
}

export interface JoinOptions {
  readonly directory: string
  readonly token: string
  /** The URL of the sponsor's tunnel, which is then used instead of the token's addresses. */
  readonly via?: string | undefined
  readonly timeoutMs?: number
  /**
   * Called with the reason when the sponsor cannot admit a site yet, before the request is retried.
   */
  readonly onBusy?: (why: string) => void
}

/**
 * Enrolls the site in `directory` in the token's federation.
 *
 * @throws Problem `token`, `exists`, `unreachable`, `no_tunnel`, `proxy`, `refused`, `untrue`,
 * `locked`, `config`, `key`; the call can be repeated after any of them
 */
export async function join(options: JoinOptions): Promise<Joined> {
  const directory = resolve(options.directory)
  const token = readToken(options)
  const config = readConfig(joinPath(directory, configFileName))
  const keys = readKeys(directory, keyUses)
  if (token.sponsor === config.site.name) {
    const what = `this token was issued by ${token.sponsor} itself`
    throw new Problem('token', `${what}; use it at another site`)
  }
  const held = await holdStoppedSite(directory, config.site.name)
  try {
    return await joinLocked({ ...options, directory }, { token, config, keys }, held)
  } finally {
    held.release()
  }
}

interface Joining {
  readonly token: JoinToken
  readonly config: Config
  readonly keys: Keys
}

function readToken({ token: text, via }: JoinOptions): JoinToken {
  const token = parseJoinToken(text.replace(/\s+/g, ''))
  if (!token.ok) {
    throw new Problem('token', `invalid join token: ${token.refusal.detail}`)
  }
  if (token.value.addresses.length === 0 && via === undefined) {
    throw new Problem(
      'token',
      `the token contains no address for ${token.value.sponsor}; pass the URL of its tunnel ` +
        'with --via, or set network.announce at that site and create a new invitation',
    )
  }
  if (token.value.expires <= clock.now()) {
    throw new Problem(
      'token',
      `the token expired at ${isoTime(token.value.expires)}; ask ` +
        `${token.value.sponsor} for a new one (gridnode admin invite)`,
    )
  }
  return token.value
}

async function joinLocked(options: JoinOptions, joining: Joining, held: HeldSite): Promise<Joined> {
  const { directory } = options
  const store = await openDatabase(held)
  try {
    await requireNonMember(store, directory)
    const genesis = genesisOf(directory, joining)
    const response = await requestAdmission(options, joining, genesis)
    const self = joining.config.site.name
    const { view, joined } = verifyJoinResponse(response, { token: joining.token, self, genesis })
    // The sponsor's offers keep the URL up to date from now on.
    const sponsor = view.get('members', joined.sponsor)!
    if (options.via !== undefined)
      view.put('members', sponsor.site, { ...sponsor, url: options.via })
    // After this commit the site is a member.
    await store.commit(view.writes())
    rmSync(joinPath(directory, pendingName), { force: true })
    return joined
  } finally {
    await store.close()
  }
}

async function openDatabase(held: HeldSite): Promise<Store> {
  try {
    return await held.openStore()
  } catch (cause) {
    throw new Problem('system', messageOf(cause), cause)
  }
}

async function requireNonMember(store: Store, directory: string): Promise<void> {
  const tables = await store.loadAll()
  const head = ledgerHead(draft<CoreTables>(tables))
  if (!head) return
  const command = `gridnode start --dir ${shellWord(directory)}`
  throw new Problem(
    'exists',
    `${head.site} is already a member of ${head.federationName} ` +
      `(${head.federation.slice(0, 16)}); start it with \`${command}\``,
  )
}

/** Returns the site's genesis for this federation, reusing the one sent earlier if there is one. */
function genesisOf(directory: string, { token, config, keys }: Joining): string {
  const path = joinPath(directory, pendingName)
  const site = config.site.name
  const siteKeys = siteKeysOf(keys)
  if (existsSync(path)) {
    const note = readFileSync(path, 'utf8')
    const parsed = parseStatement(note)
    const statement = parsed.ok ? parsed.value.statement : undefined
    const same =
      statement?.kind === 'genesis' &&
      statement.fed === token.federation &&
      statement.from === site &&
      statement.root === toHex(keys.root.publicKey) &&
      keysInGenesis.every((use) => statement.keys[use] === siteKeys[use])
    if (same) return note
  }
  const root = rootSigner(site, keys.root)
  const at = clock.now()
  const { note } = unwrap(sealGenesis(root, { fed: token.federation, site, keys: siteKeys, at }))
  replaceFile(path, note, 0o600)
  return note
}

async function requestAdmission(
  options: JoinOptions,
  { token, config, keys }: Joining,
  genesis: string,
): Promise<JoinResponse> {
  const { joinVia } = await import('../net/network.ts')
  const { sponsor, addresses, secret } = token
  const { via: url } = options
  const { proxy } = config.network
  const timeoutMs = options.timeoutMs ?? joinTimeoutMs
  const until = clock.now() + Math.max(busyMs, timeoutMs)
  const send = async (): Promise<string> => {
    try {
      return await joinVia({
        networkSecret: keys.network.secretKey,
        ...(url === undefined
          ? { addresses }
          : { addresses: [], url, ...(proxy !== '' && { proxy }) }),
        sponsorKey: fromHex(token.key)!,
        federation: token.federation,
        request: encodeJoinRequest({ secret, genesis, addresses: ownAddresses(config) }),
        timeoutMs,
      })
    } catch (cause) {
      const isBusy = codeOf(cause) === 'refused:busy' && clock.now() + retryMs < until
      if (!isBusy) throw sponsorProblem(token, url, cause)
      options.onBusy?.(messageOf(cause))
      await clock.sleep(retryMs)
      return send()
    }
  }
  const encoded = await send()
  const response = readJoinResponse(encoded)
  if (response.ok) return response.value
  const why = response.refusal.detail
  throw new Problem('untrue', `cannot parse the response from ${sponsor}: ${why}`)
}

function sponsorProblem(
  { sponsor, addresses }: JoinToken,
  url: string | undefined,
  cause: unknown,
): Problem {
  const code = codeOf(cause)
  if (code.startsWith('refused')) {
    return new Problem('refused', `${sponsor} rejected the request: ${messageOf(cause)}`, cause)
  }
  if (code === 'no_tunnel' || code === 'proxy') {
    return new Problem(code, `${messageOf(cause)}. The token can be reused.`, cause)
  }
  const advice =
    url === undefined
      ? 'it is running and reachable from this machine; behind a firewall, try --via'
      : 'it is running, and that the URL is its network.url'
  const message =
    `${sponsor} did not respond. Tried ${url ?? addresses.join(', ')}: ${messageOf(cause)}. ` +
    `Check that ${advice}. The token can be reused.`
  return new Problem('unreachable', message, cause)
}

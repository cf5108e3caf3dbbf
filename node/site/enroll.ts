// Creates a site: `init` creates its data directory, and either founds a federation or leaves the
// site ready to `join` one with a member's token.
//
// Invariants: init creates a complete directory or none. Both commands can be repeated, also while
// the daemon runs: they do only what remains, and reject arguments that contradict the site. A
// joining site verifies everything, starting from the federation's own statement. Its ledger is
// opened in one commit, which makes it a member. Until then the same token can be reused, because
// the request is identical (the genesis is stored in `join.pending`).

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join as joinPath, resolve } from 'node:path'
import { fromHex, toHex } from '../../protocol/base/crypto.ts'
import type { FederationId, SiteName } from '../../protocol/base/ids.ts'
import { isoTime } from '../../protocol/base/months.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import { draft } from '../../protocol/base/tables.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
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
import { configFileName, loadConfig, readConfig, type Config } from '../config/config.ts'
import { isSameFile, readInitDefaults } from '../config/files/sources.ts'
import { openStore, type Store } from '../store/level.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { replaceFile } from '../system/files.ts'
import { isSite, linkConfig, membershipOf, requireSite } from './enrollment/existing-site.ts'
import { recordMembership, type Membership } from './enrollment/membership-file.ts'
import {
  loadDeployed,
  planConfig,
  requireChoices,
  type ConfigChoices,
} from './enrollment/planned-config.ts'
import { detectViewProgram, ownAddresses } from './host-environment.ts'
import { generateKeys, keyUses, readKeys, siteKeysOf, type Keys } from './identity.ts'
import { isolationAdvice } from './isolation-advice.ts'
import { refusalText, verifyJoinResponse, type Joined } from './join-response.ts'
import { fillDirectory, requireOwnerOrRoot } from './new-directory.ts'
import { databaseName, holdStoppedSite, type HeldSite } from './open-site.ts'

export type { Joined } from './join-response.ts'

const pendingName = 'join.pending'
const joinTimeoutMs = 30_000
/** How long a busy sponsor is retried. After startup it may admit no site for up to a minute. */
const busyMs = 90_000
const retryMs = 5_000
const keysInGenesis = ['log', 'statement', 'witness', 'network'] as const

interface InitOptions extends ConfigChoices {
  /** Name of the federation to found; omitted for a site that will join one. */
  readonly found?: string
}

interface Initialized {
  /** Whether the site is new. */
  readonly created: boolean
  readonly changed: boolean
  readonly directory: string
  readonly configPath: string
  readonly site: SiteName
  readonly federation: FederationId | undefined
  readonly federationName: string | undefined
  /** Messages for the administrator about what to check next. */
  readonly notes: readonly string[]
  /** The sudo rule for job accounts, if the site needs one. */
  readonly sudoers?: string
}

/**
 * Creates the data directory of a site, unless it exists.
 *
 * @throws Problem `exists`, `config`, `system`; a failure leaves nothing behind
 */
export async function init(given: InitOptions): Promise<Initialized> {
  const directory = resolve(given.directory)
  const options = { ...given, directory }
  const federationName = options.found
  if (federationName !== undefined) requireFederationName(federationName)
  requireOwnerOrRoot(directory)
  if (isSite(directory)) return repeatInit(options)
  const planned = await planConfig(options)
  const { config } = planned
  try {
    const occupied = (names: readonly string[]): Problem => notEmpty(directory, names)
    const build = async (building: string): Promise<FederationId | undefined> => {
      const keys = generateKeys(building)
      planned.write(building)
      if (federationName === undefined) return undefined
      const store = await openStore(joinPath(building, databaseName))
      const founding = { directory: building, config, keys, name: federationName }
      try {
        return (await found(founding, store)).federation
      } finally {
        await store.close()
      }
    }
    const federation = await fillDirectory(directory, occupied, build, planned.deployed)
    const detected = options.look ? await detectViewProgram(directory, config) : []
    const { notes, sudoers } = await isolationAdvice(config, directory)
    return {
      created: true,
      changed: true,
      directory,
      configPath: options.config ?? joinPath(directory, configFileName),
      site: config.site.name,
      federation,
      federationName,
      notes: [...planned.notes, ...detected, ...notes, ...tunnelNotes(config, directory)],
      ...(sudoers !== undefined && { sudoers }),
    }
  } catch (cause) {
    if (cause instanceof Problem) throw cause
    throw new Problem('system', `cannot create ${directory}: ${messageOf(cause)}`, cause)
  }
}

/** Checks the options against an existing site, and then links its config or founds its federation. */
async function repeatInit(options: InitOptions): Promise<Initialized> {
  const { directory, found: name } = options
  const own = joinPath(directory, configFileName)
  const file = options.config ?? own
  const isMoved = file !== own && !isSameFile(file, own)
  const loaded = isMoved
    ? loadDeployed({ file, directory }, readInitDefaults(directory))
    : loadConfig(own)
  const { config, text } = loaded
  let member = await membershipOf(directory)
  const site = member?.site ?? config.site.name
  const other = [options.site ?? site, config.site.name].find((one) => one !== site)
  if (other !== undefined) {
    throw new Problem(
      'exists',
      `${directory} is already the data directory of a site named ${site}, not ${other}; ` +
        'nothing was changed. Choose another --dir.',
    )
  }
  requireChoices(options, loaded)
  if (name !== undefined && member && (member.federationName !== name || member.founder !== site)) {
    throw otherFederation(member, `it cannot found ${name}`)
  }
  const isFounding = name !== undefined && !member
  if (isFounding && existsSync(joinPath(directory, pendingName))) {
    const what = `${site} has asked to join a federation, so it cannot found one`
    throw new Problem('exists', `${what}; repeat 'gridnode join', or choose another --dir`)
  }
  const replaced = isMoved ? linkConfig(directory, { file, text }) : undefined
  if (isFounding) {
    const founding = { directory, config, keys: readKeys(directory, keyUses), name }
    member = await asNonMember(directory, config, (store) => found(founding, store))
  }
  return {
    created: false,
    changed: isMoved || isFounding,
    directory,
    configPath: isMoved ? file : loaded.file,
    site,
    federation: member?.federation,
    federationName: member?.federationName,
    notes: [
      ...(isMoved ? ["If the daemon is running, run 'gridnode admin reload'."] : []),
      ...(replaced === undefined ? [] : [`The previous configuration is in ${replaced}.`]),
    ],
  }
}

function otherFederation(member: Membership, conflict: string): Problem {
  const { site, federation, federationName, founder } = member
  return new Problem(
    'exists',
    `${site} is already a member of ${federationName} (${federation.slice(0, 16)}), which ` +
      `${founder} founded; ${conflict}`,
  )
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

function requireFederationName(name: string): void {
  if (/^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$/.test(name)) return
  throw new Problem(
    'config',
    'expected a federation name of at most 63 lowercase letters, digits, - and ., got ' +
      `${JSON.stringify(name)}`,
  )
}

function notEmpty(directory: string, names: readonly string[]): Problem {
  const what = `${directory} is not empty (it contains ${names.slice(0, 3).join(', ')})`
  return new Problem('exists', `${what}; nothing was changed. Choose another --dir.`)
}

interface Founding {
  readonly directory: string
  readonly config: Config
  readonly keys: Keys
  readonly name: string
}

/** Opens the ledger of a new federation, with this site as its founder. */
async function found(
  { directory, config, keys, name }: Founding,
  store: Store,
): Promise<Membership> {
  const site = config.site.name
  const at = clock.now()
  const root = rootSigner(site, keys.root)
  const nonce = toHex(entropy.randomBytes(16))
  const federation = unwrap(sealFederation(root, { name, founder: site, nonce, at }))
  const fed = federation.sid
  const genesis = unwrap(sealGenesis(root, { fed, site, keys: siteKeysOf(keys), at }))
  const view = draft<CoreTables>(new Map())
  unwrap(openLedger(view, site, { federation: federation.note, genesis: genesis.note }))
  view.put('federationNote', 'own', federation.note)
  const addresses = ownAddresses(config)
  const own = { site, genesis: genesis.note, policy: '', addresses, renewals: [] }
  view.put('members', site, own)
  await store.commit(view.writes())
  const head = ledgerHead(view)!
  recordMembership(directory, head)
  return head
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

type JoinResult =
  | (Joined & { readonly changed: true })
  | (Omit<Membership, 'founder'> & Partial<Joined> & { readonly changed: false })

/**
 * Enrolls the site in `directory` in the token's federation. If it is a member already, the token
 * may be used or expired, and no site is contacted.
 *
 * @throws Problem `token`, `exists`, `unreachable`, `no_tunnel`, `proxy`, `refused`, `untrue`,
 * `locked`, `config`, `key`; the call can be repeated after any of them
 */
export async function join(options: JoinOptions): Promise<JoinResult> {
  const directory = resolve(options.directory)
  const token = parseToken(options.token)
  const config = readConfig(joinPath(directory, configFileName))
  requireSite(directory)
  const member = await membershipOf(directory)
  if (member) {
    const { site, federation, federationName } = member
    if (federation === token.federation) return { site, federation, federationName, changed: false }
    throw otherFederation(member, 'the token is for another federation')
  }
  requireUsable(token, options.via)
  const keys = readKeys(directory, keyUses)
  if (token.sponsor === config.site.name) {
    const what = `this token was issued by ${token.sponsor} itself`
    throw new Problem('token', `${what}; use it at another site`)
  }
  const joined = await asNonMember(directory, config, (store) =>
    joinLocked({ ...options, directory }, { token, config, keys }, store),
  )
  return { ...joined, changed: true }
}

interface Joining {
  readonly token: JoinToken
  readonly config: Config
  readonly keys: Keys
}

/** @throws Problem `token` */
export function parseToken(text: string): JoinToken {
  const token = parseJoinToken(text.replace(/\s+/g, ''))
  if (token.ok) return token.value
  throw new Problem('token', `invalid join token: ${token.refusal.detail}`)
}

function requireUsable(token: JoinToken, via: string | undefined): void {
  if (token.addresses.length === 0 && via === undefined) {
    throw new Problem(
      'token',
      `the token contains no address for ${token.sponsor}; pass the URL of its tunnel ` +
        'with --via, or set network.announce at that site and create a new invitation',
    )
  }
  if (token.expires <= clock.now()) {
    throw new Problem(
      'token',
      `the token expired at ${isoTime(token.expires)}; ask ` +
        `${token.sponsor} for a new one (gridnode admin invite)`,
    )
  }
}

async function joinLocked(options: JoinOptions, joining: Joining, store: Store): Promise<Joined> {
  const { directory } = options
  const genesis = genesisOf(directory, joining)
  const response = await requestAdmission(options, joining, genesis)
  const self = joining.config.site.name
  const { view, joined } = verifyJoinResponse(response, { token: joining.token, self, genesis })
  // The sponsor's offers keep the URL up to date from now on.
  const sponsor = view.get('members', joined.sponsor)!
  if (options.via !== undefined) view.put('members', sponsor.site, { ...sponsor, url: options.via })
  // After this commit the site is a member.
  await store.commit(view.writes())
  recordMembership(directory, ledgerHead(view)!)
  rmSync(joinPath(directory, pendingName), { force: true })
  return joined
}

async function openDatabase(held: HeldSite): Promise<Store> {
  try {
    return await held.openStore()
  } catch (cause) {
    throw new Problem('system', messageOf(cause), cause)
  }
}

/** Holds the site while `enroll` opens its ledger. */
async function asNonMember<T>(
  directory: string,
  config: Config,
  enroll: (store: Store) => Promise<T>,
): Promise<T> {
  const held = await holdStoppedSite(directory, config.site.name)
  try {
    const store = await openDatabase(held)
    try {
      const head = ledgerHead(draft<CoreTables>(await store.loadAll()))
      if (head) throw otherFederation(head, 'another command has just enrolled it')
      return await enroll(store)
    } finally {
      await store.close()
    }
  } finally {
    held.release()
  }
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

// Repairs a stopped site: starts a new epoch after its database was restored or lost (`recover`),
// or replaces its statement and witness keys (`rotate`). Both require the root key. At the next
// startup the peers send back the parts of the ledger that they have.
//
// Invariants: new keys and the root key's note are on disk before the ledger lists them, and the
// ledger is committed before the high-water mark is raised. An interrupted repair can always be
// repeated, and no genesis or key position is ever signed twice.

import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fromHex, keyPairFromSeed, toHex, type KeyPair } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Signer } from '../../protocol/base/note.ts'
import { draft, type Draft } from '../../protocol/base/tables.ts'
import { importStatements } from '../../protocol/machine/federation/import-statements.ts'
import {
  endWork,
  logRenewal,
  sealEpoch,
  sealRotation,
} from '../../protocol/machine/federation/restore.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import type { Observer } from '../../protocol/machine/operator/governance/standing.ts'
import { creditLimit } from '../../protocol/rules/ledger/ledger.ts'
import { describeLedgerRefusal, type LedgerRefusal } from '../../protocol/rules/ledger/refusal.ts'
import { rootSigner } from '../../protocol/rules/ledger/statement.ts'
import { ledgerHead, openHead } from '../../protocol/rules/ledger/tables.ts'
import { configFileName, readConfig, type Config } from '../config/config.ts'
import { parseExport, readExport, type ReadExport } from '../ledger/read-export.ts'
import { checkMark, markName, markOf, raiseMark, raiseMarkTo } from '../store/high-water-mark.ts'
import type { Store } from '../store/level.ts'
import { Problem } from '../system/failure.ts'
import { offlineTime } from '../time/clock-record.ts'
import { keyPath, readKey } from './identity.ts'
import { openRing, readRings, storeRingNote, usableRings, type Ring } from './key-rings.ts'
import { holdStoppedSite, type HeldSite } from './open-site.ts'
import { upgradeConfig } from './upgrade.ts'

/** The path of a key file, its contents, or the key itself. */
export type RootKeySource =
  | { readonly path: string }
  | { readonly text: string }
  | { readonly pair: KeyPair }

interface RepairOptions {
  readonly directory: string
  /** The default is `keys/root.key` in the data directory. */
  readonly rootKey?: RootKeySource | undefined
}

interface RecoverOptions extends RepairOptions {
  /** An export of this site or a peer, which replaces a lost database or completes an old one. */
  readonly from?: string
  readonly allowDamage?: boolean
}

export interface Recovered {
  readonly site: SiteName
  readonly epoch: number
  readonly entries: number
  readonly keys: string
  readonly from?: ReadExport
  /** Numbers of unfinished jobs that were terminated and of hosted tranches that were abandoned. */
  readonly jobsEnded: number
  readonly tranchesEnded: number
  readonly peers: readonly SiteName[]
}

/** Starts a new epoch. @throws Problem or StoreError, with the cause and the fix */
export async function recover(options: RecoverOptions): Promise<Recovered> {
  return withStoppedSite(options, async ({ directory, config, root }, held) => {
    const database = join(directory, held.database)
    const exists = existsSync(database) && readdirSync(database).length > 0
    if (options.from === undefined && !exists) {
      throw new Problem(
        'config',
        `no database found in ${database}; restore the latest backup there, or start from an ` +
          'exported ledger of this site or a peer: gridnode billing ledger recover --from DIR',
      )
    }
    // The export is read first, so that a failure leaves no database behind.
    const { from } = options
    const read = from === undefined || exists ? undefined : exported(config, from)
    const store = await held.openStore({
      acceptLostCommits: true,
      allowDamage: options.allowDamage,
    })
    try {
      const view = read?.view ?? draft<CoreTables>(await store.loadAll())
      const self = { site: config.site.name, credit: config.credit, accounts: config.accounts }
      return await startEpoch({ directory, config, root, store, view }, (now) => {
        if (from === undefined) return undefined
        if (!read) return importMissing({ view, now, self }, { from, database })
        inferApprovals({ view, now, self })
        return read.read
      })
    } finally {
      await store.close()
    }
  })
}

interface Stopped {
  readonly directory: string
  readonly config: Config
  readonly root: Signer
}

interface Opened extends Stopped {
  readonly store: Store
  readonly view: Draft<CoreTables>
}

/** Runs `action` on a site whose daemon is stopped, with exclusive use of the data directory. */
async function withStoppedSite<T>(
  given: RepairOptions,
  action: (site: Stopped, held: HeldSite) => Promise<T>,
): Promise<T> {
  const directory = resolve(given.directory)
  upgradeConfig(directory)
  const config = readConfig(join(directory, configFileName))
  const held = await holdStoppedSite(directory, config.site.name)
  try {
    const root = rootSigner(config.site.name, rootKeyOf(directory, given.rootKey))
    return await action({ directory, config, root }, held)
  } finally {
    held.release()
  }
}

/** Reads the root key from `source`, or from the data directory. @throws Problem `key` */
export function rootKeyOf(directory: string, source: RootKeySource | undefined): KeyPair {
  if (source === undefined) {
    const path = keyPath(directory, 'root')
    if (existsSync(path)) return readKey(path)
    throw new Problem(
      'key',
      `cannot use key ${path}: no such file; specify the root key with --root-key FILE`,
    )
  }
  if ('pair' in source) return source.pair
  if ('path' in source) return readKey(source.path)
  const seed = fromHex(source.text.trim())
  if (seed?.length === 32) return keyPairFromSeed(seed)
  throw new Problem('key', 'expected the root key as 64 lowercase hexadecimal digits')
}

function exported(
  config: Config,
  from: string,
): { readonly view: Draft<CoreTables>; readonly read: ReadExport } {
  const view = draft<CoreTables>(new Map())
  return { view, read: readExport(view, config.site.name, resolve(from)) }
}

/** [STANDING-1] Approvals are not in the ledger, but only an approved site gets credit. */
function inferApprovals({ view, self, now }: Observer): void {
  if (!self.credit.requireApproval) return
  for (const [, { site }] of view.entries('members')) {
    const isPartner = site === self.site || creditLimit(view, self.site, site) > 0n
    if (isPartner || view.get('arrivals', site)) continue
    view.put('arrivals', site, { state: 'unapproved', sinceEpochMs: now })
  }
}

function importMissing(
  observer: Observer,
  { from, database }: { readonly from: string; readonly database: string },
): ReadExport {
  const { site, size, entries, invalid } = parseExport(resolve(from))
  const imported = importStatements(observer, entries.parsed)
  if (!imported.ok) {
    const { peer, cause } = imported.refusal
    throw invalid(
      `cannot import the statements with ${peer}: ${describeLedgerRefusal(cause)}; run the ` +
        'daemon until the other members have responded, then try again. The ledger was not changed',
    )
  }
  if (imported.value > 0) return { site, entries: size, taken: imported.value }
  throw new Problem(
    'exists',
    `the database in ${database} lacks no statement of this export; if it is no longer usable, ` +
      'move it away first. The ledger was not changed',
  )
}

/** `complete` runs in the new epoch, because only statements of past epochs can be restored. */
async function startEpoch(
  opened: Opened,
  complete: (now: number) => ReadExport | undefined,
): Promise<Recovered> {
  const { directory, config, root, store, view } = opened
  requireMember(opened)
  const before = openHead(view)
  const { now, at } = offlineTime(directory, view)
  const late = applyRings(opened)
  const { site, epoch } = openHead(view)
  const ring = openRing(directory, `e${epoch + 1}`, ['statement', 'log', 'witness'])
  const own = view.get('ledgerMembers', site)
  const keys = {
    statement: toHex(ring.keys.statement.publicKey),
    log: toHex(ring.keys.log.publicKey),
    witness: toHex(ring.keys.witness.publicKey),
    network: own?.keys.network ?? '',
  }
  const genesis = unwrap(sealEpoch(view, root, { keys, at }))
  unwrap(logRenewal(view, genesis.note))
  for (const note of late) unwrap(logRenewal(view, note))
  const ended = endWork(view, { now, keepResultsMs: config.staging.keepResultsSeconds * 1_000 })
  const from = complete(now)
  storeRingNote(ring.directory, genesis.note)
  await store.commit(view.writes())
  const head = openHead(view)
  raiseMark(join(directory, markName), markOf(head))
  return {
    site,
    epoch: head.epoch,
    entries: before.frontier.size,
    keys: ring.directory,
    ...(from && { from }),
    jobsEnded: ended.jobs,
    tranchesEnded: ended.tranches,
    peers: [...view.entries('members')]
      .map(([name]) => name as SiteName)
      .filter((name) => name !== site)
      .toSorted(),
  }
}

function requireMember({ directory, config, view, root }: Opened): void {
  const head = ledgerHead(view)
  if (!head) {
    throw new Problem(
      'config',
      `the database of ${directory} has no ledger; this site is not in a federation yet: ` +
        'gridnode join TOKEN',
    )
  }
  if (head.site !== config.site.name) {
    throw new Problem(
      'config',
      `the configuration has site.name = "${config.site.name}", but this database belongs to ` +
        `${head.site}`,
    )
  }
  if (view.get('ledgerMembers', head.site)?.root !== toHex(root.key.publicKey)) {
    throw new Problem('key', `this is not the root key of ${head.site}; nothing was changed`)
  }
}

/**
 * Appends the notes that the root key has signed, even if this database has lost them. Returns the
 * rotations that follow lost public statements; they take effect once their epoch has ended.
 */
function applyRings(opened: Opened): string[] {
  const { view } = opened
  const late: string[] = []
  for (const { note, epoch, directory: ring } of ringsOf(opened)) {
    if (note === undefined) continue
    const applied = logRenewal(view, note)
    if (applied.ok) continue
    const { epoch: current } = openHead(view)
    if (epoch === current && applied.refusal.reason === 'gap') late.push(note)
    else throw ringProblem(ring, applied.refusal)
  }
  return late
}

function ringsOf({ directory, view, config }: Opened): Ring[] {
  return usableRings(directory, view.get('ledgerMembers', config.site.name)!)
}

function ringProblem(what: string, refusal: LedgerRefusal): Problem {
  return new Problem(
    'key',
    `${what} does not belong to this ledger: ${describeLedgerRefusal(refusal)}; restore keys/ ` +
      'and the database from the same site',
  )
}

interface Rotated {
  readonly site: SiteName
  readonly epoch: number
  readonly keys: string
}

/**
 * Generates new statement and witness keys. Existing statements remain valid under the old keys.
 *
 * @throws the same errors as `recover`
 */
export async function rotate(options: RepairOptions): Promise<Rotated> {
  return withStoppedSite(options, async (site, held) => {
    const store = await held.openStore()
    try {
      const view = draft<CoreTables>(await store.loadAll())
      return await changeKeys({ ...site, store, view })
    } finally {
      await store.close()
    }
  })
}

async function changeKeys(opened: Opened): Promise<Rotated> {
  const { directory, root, store, view } = opened
  requireMember(opened)
  const markPath = join(directory, markName)
  await checkMark(markPath, store, ledgerHead(view))
  const quarantine = view.get('quarantine', 'own')
  if (quarantine) {
    throw new Problem(
      'config',
      `this site is in quarantine: ${quarantine.detail}; a new epoch also replaces the keys: ` +
        'gridnode billing ledger recover',
    )
  }
  const { site, epoch } = openHead(view)
  // A note signed by an interrupted run is valid, and no other note may get its number.
  for (const { note, directory: ring } of ringsOf(opened)) {
    if (note === undefined) continue
    const applied = logRenewal(view, note)
    if (!applied.ok) throw ringProblem(ring, applied.refusal)
  }
  const isResumed = view.writes().length > 0
  const turns = readRings(directory).filter(
    (ring) => ring.epoch === epoch && ring.note !== undefined,
  )
  const turn = Math.max(0, ...turns.map((ring) => ring.turn)) + (isResumed ? 0 : 1)
  const name = `e${epoch}.${turn}`
  if (!isResumed) {
    const ring = openRing(directory, name, ['statement', 'witness'])
    const statement = toHex(ring.keys.statement.publicKey)
    const witness = toHex(ring.keys.witness.publicKey)
    const sealed = sealRotation(view, root, {
      statement,
      witness,
      at: offlineTime(directory, view).at,
    })
    if (!sealed.ok && sealed.refusal.reason === 'malformed') {
      throw new Problem(
        'config',
        'this site has issued statements to more sites than a key rotation can list; a new ' +
          'epoch also replaces the keys: gridnode billing ledger recover',
      )
    }
    const { note } = unwrap(sealed)
    unwrap(logRenewal(view, note))
    storeRingNote(ring.directory, note)
  }
  await store.commit(view.writes())
  raiseMarkTo(markPath, markOf(openHead(view)))
  return { site, epoch, keys: join(directory, 'keys', name) }
}

/** Unwraps the outcome of a local statement. A refusal means that the database is inconsistent. */
function unwrap<T>(outcome: { ok: true; value: T } | { ok: false; refusal: LedgerRefusal }): T {
  if (outcome.ok) return outcome.value
  const { refusal } = outcome
  throw new Problem(
    'config',
    `the ledger rejected the statement: ${describeLedgerRefusal(refusal)}`,
  )
}

// Repairs a site that does not run: begins a new epoch after its database was restored or lost
// (`recover`), or replaces its statement and witness keys (`rotate`). Both need the root key. At
// the next start the peers send back what they have of the ledger.
//
// Invariants: new keys and the root key's note are on the disk before the ledger names them, the
// ledger is committed before the mark is raised to it; wherever it is interrupted it can be run
// again, and no place of a genesis or a key is ever signed twice.

import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fromHex, keyPairFromSeed, toHex, type KeyPair } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Signer } from '../../protocol/base/note.ts'
import { draft, type Draft } from '../../protocol/base/tables.ts'
import {
  endWork,
  sealEpoch,
  sealRotation,
  takeRenewal,
} from '../../protocol/machine/federation/restore.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { describeLedgerRefusal, type LedgerRefusal } from '../../protocol/rules/ledger/refusal.ts'
import { rootSigner } from '../../protocol/rules/ledger/statement.ts'
import { ledgerHead, openHead } from '../../protocol/rules/ledger/tables.ts'
import { configFileName, readConfig, type Config } from '../config/config.ts'
import { readExport, type ReadExport } from '../ledger/read-export.ts'
import { checkMark, markName, markOf, raiseMark, raiseMarkTo } from '../store/high-water-mark.ts'
import { openStore, type Store } from '../store/level.ts'
import { clock } from '../system/clock.ts'
import { Problem } from '../system/failure.ts'
import { databaseName } from './enroll.ts'
import { keyPath, readKey } from './identity.ts'
import { keepNote, openRing, readRings } from './key-rings.ts'
import { acquireLock } from './lock.ts'

/** A key file, the content of one, or the key itself. */
export type RootKeySource =
  | { readonly path: string }
  | { readonly text: string }
  | { readonly pair: KeyPair }

export interface RepairOptions {
  readonly directory: string
  /** The default is `keys/root.key` in the data directory. */
  readonly rootKey?: RootKeySource | undefined
}

export interface RecoverOptions extends RepairOptions {
  /** An exported ledger, our own or a peer's, if there is no database any more. */
  readonly from?: string
}

export interface Recovered {
  readonly site: SiteName
  readonly epoch: number
  readonly entries: number
  readonly keys: string
  readonly from?: ReadExport
  /** Jobs that were open and are ended; hosted tranches that were given up. */
  readonly jobsEnded: number
  readonly tranchesEnded: number
  readonly peers: readonly SiteName[]
}

/** @throws Problem, StoreError: what keeps it from being done, and what to do about it */
export async function recover(options: RecoverOptions): Promise<Recovered> {
  return stopped(options, async ({ directory, config, root }) => {
    const database = join(directory, databaseName)
    const isThere = existsSync(database) && readdirSync(database).length > 0
    if (options.from !== undefined && isThere) {
      throw new Problem(
        'exists',
        `there is a database in ${database}; if it cannot be used any ` +
          'more, move it away first. Nothing was changed',
      )
    }
    if (options.from === undefined && !isThere) {
      throw new Problem(
        'config',
        `there is no database in ${database}; put the newest backup of ` +
          'it there, or begin from an exported ledger, of this site or of a peer: ' +
          'gridnode ledger recover --from DIR',
      )
    }
    // If the export cannot be read, no database is left behind.
    const read = options.from === undefined ? undefined : exported(config, options.from)
    const store = await openStore(database, { acceptLostCommits: true })
    try {
      const view = read?.view ?? draft<CoreTables>(await store.loadAll())
      const found = read?.read
      return await beginEpoch({ directory, config, root, store, view }, found)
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

/** Changes a site whose node does not run. */
async function stopped<T>(given: RepairOptions, act: (site: Stopped) => Promise<T>): Promise<T> {
  const directory = resolve(given.directory)
  const config = readConfig(join(directory, configFileName))
  const lock = acquireLock(directory)
  try {
    const root = rootSigner(config.site.name, rootKeyOf(directory, given.rootKey))
    return await act({ directory, config, root })
  } finally {
    lock.release()
  }
}

/** @throws Problem `key` */
export function rootKeyOf(directory: string, source: RootKeySource | undefined): KeyPair {
  if (source === undefined) {
    const path = keyPath(directory, 'root')
    if (existsSync(path)) return readKey(path)
    throw new Problem(
      'key',
      `the key ${path} cannot be used: there is no such file; name the ` +
        'root key with --root-key FILE',
    )
  }
  if ('pair' in source) return source.pair
  if ('path' in source) return readKey(source.path)
  const seed = fromHex(source.text.trim())
  if (seed?.length === 32) return keyPairFromSeed(seed)
  throw new Problem('key', 'expected the root key as 64 lower-case hexadecimal digits')
}

function exported(
  config: Config,
  from: string,
): { readonly view: Draft<CoreTables>; readonly read: ReadExport } {
  const view = draft<CoreTables>(new Map())
  return { view, read: readExport(view, config.site.name, resolve(from)) }
}

async function beginEpoch(opened: Opened, from: ReadExport | undefined): Promise<Recovered> {
  const { directory, config, root, store, view } = opened
  requireMember(opened)
  const before = openHead(view)
  const now = clock.now()
  const late = takeRings(opened)
  const { site, epoch } = openHead(view)
  const ring = openRing(directory, `e${epoch + 1}`, ['statement', 'log', 'witness'])
  const own = view.get('ledgerMembers', site)
  const keys = {
    statement: toHex(ring.keys.statement.publicKey),
    log: toHex(ring.keys.log.publicKey),
    witness: toHex(ring.keys.witness.publicKey),
    network: own?.keys.network ?? '',
  }
  const genesis = granted(sealEpoch(view, root, { keys, at: now }))
  granted(takeRenewal(view, genesis.note))
  for (const note of late) granted(takeRenewal(view, note))
  const ended = endWork(view, { now, keepResultsMs: config.staging.keepResultsSeconds * 1_000 })
  keepNote(ring.directory, genesis.note)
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
      `the database of ${directory} has no ledger; this site belongs to ` +
        'no federation yet: gridnode join TOKEN',
    )
  }
  if (head.site !== config.site.name) {
    throw new Problem(
      'config',
      `the config says site.name = "${config.site.name}", but this ` + `database is ${head.site}'s`,
    )
  }
  if (view.get('ledgerMembers', head.site)?.root !== toHex(root.key.publicKey)) {
    throw new Problem('key', `this is not the root key of ${head.site}; nothing was changed`)
  }
}

/**
 * Logs what the root key has signed, even if this database has lost it. Returns changes of keys
 * that come after lost public statements: they count once their epoch is over.
 */
function takeRings({ directory, view }: Opened): string[] {
  const late: string[] = []
  for (const { note, epoch, directory: ring } of readRings(directory)) {
    if (note === undefined) continue
    const taken = takeRenewal(view, note)
    if (taken.ok) continue
    const { epoch: current } = openHead(view)
    if (epoch === current && taken.refusal.reason === 'gap') late.push(note)
    else throw unusable(ring, taken.refusal)
  }
  return late
}

function unusable(what: string, refusal: LedgerRefusal): Problem {
  return new Problem(
    'key',
    `${what} does not belong to this ledger: ` +
      `${describeLedgerRefusal(refusal)}; restore keys/ and the database of one site`,
  )
}

export interface Rotated {
  readonly site: SiteName
  readonly epoch: number
  readonly keys: string
}

/** Makes new statement and witness keys. Old statements keep the old ones. @throws as `recover` */
export async function rotate(options: RepairOptions): Promise<Rotated> {
  return stopped(options, async (site) => {
    const store = await openStore(join(site.directory, databaseName))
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
  const held = view.get('quarantine', 'own')
  if (held) {
    throw new Problem(
      'config',
      `this site is in quarantine: ${held.detail}; a new epoch brings ` +
        'new keys, too: gridnode ledger recover',
    )
  }
  const { site, epoch } = openHead(view)
  // An interrupted run has signed its note. That one counts, and no other note gets its number.
  for (const { note, directory: ring } of readRings(directory)) {
    if (note === undefined) continue
    const taken = takeRenewal(view, note)
    if (!taken.ok) throw unusable(ring, taken.refusal)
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
    const sealed = sealRotation(view, root, { statement, witness, at: clock.now() })
    if (!sealed.ok && sealed.refusal.reason === 'malformed') {
      throw new Problem(
        'config',
        'this site has spoken to more sites than a change of keys can ' +
          'list; a new epoch brings new keys, too: gridnode ledger recover',
      )
    }
    const { note } = granted(sealed)
    granted(takeRenewal(view, note))
    keepNote(ring.directory, note)
  }
  await store.commit(view.writes())
  raiseMarkTo(markPath, markOf(openHead(view)))
  return { site, epoch, keys: join(directory, 'keys', name) }
}

/** Our own statement was refused, so the database is not as it should be. */
function granted<T>(outcome: { ok: true; value: T } | { ok: false; refusal: LedgerRefusal }): T {
  if (outcome.ok) return outcome.value
  const { refusal } = outcome
  throw new Problem('config', `the ledger refuses it: ${describeLedgerRefusal(refusal)}`)
}

// Rebuilds a lost ledger from an export: all of this site's own export, or the public part of a
// peer's (the federation, its members, this site's genesis statements, tariffs).
//
// Invariants: every entry is checked by the rules of the live ledger. The root hash of the entries
// must match the signed checkpoint, so no file of the export was truncated, replaced or modified.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseCheckpoint } from '../../protocol/base/checkpoint.ts'
import { sameBytes } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { append, emptyFrontier, root, type Frontier } from '../../protocol/base/merkle.ts'
import { headBounds, parseNote, verifyNote } from '../../protocol/base/note.ts'
import { ok } from '../../protocol/base/outcome.ts'
import type { Draft, View } from '../../protocol/base/tables.ts'
import { decodeBundle, tilePath, tileWidth } from '../../protocol/base/tiles.ts'
import { countingTransfers } from '../../protocol/machine/ledger/transfers.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { checkNow, logFederation, logPlaced } from '../../protocol/rules/ledger/entry.ts'
import { logVerifier } from '../../protocol/rules/ledger/keys.ts'
import { describeLedgerRefusal } from '../../protocol/rules/ledger/refusal.ts'
import {
  everybody,
  parseStatement,
  type ParsedStatement,
} from '../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../protocol/rules/ledger/tables.ts'
import { prunedName } from '../store/ledger-export.ts'
import { messageOf, Problem } from '../system/failure.ts'
import { withDecisions } from './import-decisions.ts'

export interface ReadExport {
  /** The site that wrote the log. */
  readonly site: SiteName
  readonly entries: number
  /** Number of entries imported into the new ledger. */
  readonly taken: number
}

/** Parses an export, and verifies no signature. @throws Problem `untrue`, `system` */
export function parseExport(directory: string) {
  const invalid = (what: string): Problem => new Problem('untrue', `${directory}: ${what}`)
  const note = parseNote(readText(join(directory, 'checkpoint')), headBounds)
  const checkpoint = note.ok ? parseCheckpoint(note.value.text) : note
  if (!note.ok || !checkpoint.ok) throw invalid('cannot parse its checkpoint')
  const { origin, size, rootHash } = checkpoint.value
  const site = origin.split('/')[0] as SiteName
  const entries = readEntries(directory, size, invalid)
  if (!sameBytes(root(entries.frontier), rootHash)) {
    throw invalid('its entries do not match its checkpoint; run gridnode audit verify on it')
  }
  return { site, origin, size, note, entries, invalid }
}

/** Fills the empty `view` with the ledger of `self`. @throws Problem `untrue`, `system` */
export function readExport(view: Draft<CoreTables>, self: SiteName, directory: string): ReadExport {
  const { site, origin, size, note, entries, invalid } = parseExport(directory)
  const taken = withDecisions(view, directory, () =>
    site === self
      ? importOwn(view, self, entries.parsed, invalid)
      : importPublic(view, self, entries.parsed, invalid),
  )
  const member = view.get('ledgerMembers', site)
  const epoch = Number(/\/e([0-9]+)$/.exec(origin)?.[1])
  const verifier = member && logVerifier(member, site, { fed: openHead(view).federation, epoch })
  if (verifier?.name !== origin || !verifyNote(note.value, verifier)) {
    throw invalid(`its checkpoint is not signed by the key of ${origin}`)
  }
  storeMembers(view, entries.parsed)
  view.put('federationNote', 'own', entries.parsed[0]?.note ?? '')
  return { site, entries: size, taken }
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch (cause) {
    throw new Problem(
      'system',
      `cannot read ${path}: ${messageOf(cause)}; expected a directory written by gridnode ` +
        'billing ledger export',
      cause,
    )
  }
}

function readEntries(
  directory: string,
  size: number,
  invalid: (what: string) => Problem,
): { readonly frontier: Frontier; readonly parsed: readonly ParsedStatement[] } {
  let frontier = emptyFrontier
  const parsed: ParsedStatement[] = []
  for (let index = 0; index < size; index += tileWidth) {
    const width = Math.min(tileWidth, size - index)
    const path = join(directory, tilePath({ level: 'entries', index: index / tileWidth, width }))
    let bytes: Uint8Array
    try {
      bytes = readFileSync(path)
    } catch (cause) {
      const hint = existsSync(join(directory, prunedName))
        ? '; this export is pruned, so use one of the mirrors that were given to prune'
        : ''
      throw new Problem('system', `cannot read ${path}: ${messageOf(cause)}${hint}`, cause)
    }
    const bundle = decodeBundle(bytes, width)
    if (!bundle.ok) throw invalid(`${path}: ${bundle.refusal.detail}`)
    for (const entry of bundle.value) {
      frontier = append(frontier, entry).frontier
      const one = parseStatement(Buffer.from(entry).toString('utf8'))
      if (!one.ok) throw invalid(`entry ${parsed.length} is not a valid statement`)
      parsed.push(one.value)
    }
  }
  return { frontier, parsed }
}

/** Imports every entry in order, so that the log is identical to the exported one. */
function importOwn(
  view: Draft<CoreTables>,
  self: SiteName,
  entries: readonly ParsedStatement[],
  invalid: (what: string) => Problem,
): number {
  for (const [index, parsed] of entries.entries()) {
    const logged =
      index === 0
        ? logFederation(view, self, parsed, checkNow)
        : countingTransfers({ view, self: { site: self } }, (watched) => {
            const placed = logPlaced(watched, parsed, checkNow)
            return placed.ok ? ok(parsed) : placed
          })
    if (!logged.ok) throw invalid(`entry ${index}: ${describeLedgerRefusal(logged.refusal)}`)
  }
  return entries.length
}

/**
 * Imports the federation statement, this site's first genesis as entry 1, and then the public
 * statements.
 */
function importPublic(
  view: View<CoreTables>,
  self: SiteName,
  entries: readonly ParsedStatement[],
  invalid: (what: string) => Problem,
): number {
  const isOwnGenesis = ({ statement }: ParsedStatement): boolean =>
    statement.kind === 'genesis' && statement.from === self && statement.e === 1
  const own = entries.find(isOwnGenesis)
  const [first] = entries
  if (!first || !own) throw invalid(`it contains no genesis of ${self}`)
  const opened = logFederation(view, self, first, checkNow)
  if (!opened.ok) throw invalid(`entry 0: ${describeLedgerRefusal(opened.refusal)}`)
  let taken = 1
  for (const parsed of [own, ...entries.slice(1).filter((one) => !isOwnGenesis(one))]) {
    const { statement } = parsed
    if (statement.kind === 'federation' || statement.to !== everybody) continue
    const logged = logPlaced(view, parsed, checkNow)
    // A peer may lack some of this site's statements. They are recovered after a later epoch has
    // started.
    if (!logged.ok && statement.from !== self) {
      throw invalid(
        `${statement.kind} ${statement.n} of ${statement.from}: ` +
          describeLedgerRefusal(logged.refusal),
      )
    }
    if (logged.ok) taken++
  }
  return taken
}

/** Stores the member records without addresses, which are learned on the first connection. */
function storeMembers(view: View<CoreTables>, entries: readonly ParsedStatement[]): void {
  const policies = new Map<string, string>()
  for (const { statement, note } of entries) {
    const isAdmission = statement.kind === 'policy' && statement.about === 'admit'
    if (isAdmission && !policies.has(statement.admit)) {
      policies.set(statement.admit, note)
    }
  }
  for (const { statement, note } of entries) {
    if (statement.kind !== 'genesis' && statement.kind !== 'key') continue
    const site = statement.from
    const known = view.get('members', site)
    if (statement.kind === 'genesis' && statement.e === 1) {
      const policy = policies.get(site) ?? ''
      view.put('members', site, { site, genesis: note, policy, addresses: [], renewals: [] })
    } else if (known) {
      view.put('members', site, { ...known, renewals: [...known.renewals, note] })
    }
  }
}

// Finds the key that is valid for a statement. A site's keys change with a new epoch, or within an
// epoch by a `key` statement signed with its root key. Validity depends on statement numbers, never
// on a clock, so a replaced key cannot sign new statements while its earlier signatures stay valid.

import { checkPublicKey, fromHex, toHex } from '../../base/crypto.ts'
import type { FederationId, SiteName } from '../../base/ids.ts'
import type { Verifier } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import type { View } from '../../base/tables.ts'
import type { LedgerRefusal } from './refusal.ts'
import {
  everybody,
  logOrigin,
  statementSignerName,
  witnessSignerName,
  type SiteKeys,
  type StatementOf,
} from './statement.ts'
import type { LedgerTables, MemberKeys, RetiredKeys } from './tables.ts'

/** The part of a statement's sequence position that determines its key. */
export interface KeyPosition {
  readonly e: number
  readonly to: string
  readonly n: number
}

/** Returns the keys of `member` that are valid at a position, or undefined for an unknown epoch. */
export function keysAt(member: MemberKeys, position: KeyPosition): SiteKeys | undefined {
  const covering = member.retired.find((one) => one.epoch === position.e && covers(one, position))
  if (covering) return covering.keys
  return position.e === member.epoch ? member.keys : undefined
}

function covers({ endedBy, last }: RetiredKeys, { to, n }: KeyPosition): boolean {
  if (endedBy === 0) return true
  if (to === everybody) return n < endedBy
  return n <= (last.find(({ site }) => site === to)?.n ?? 0)
}

/**
 * Applies a `key` statement to `member`. It retires the keys that were valid at its own number,
 * which are not the current ones if the statement arrives late.
 */
export function withKeys(member: MemberKeys, change: StatementOf<'key'>): MemberKeys {
  const { statement, witness, last } = change
  const ended = (keys: SiteKeys): RetiredKeys => ({
    epoch: change.e,
    keys,
    endedBy: change.n,
    last,
  })
  const after = (keys: SiteKeys): SiteKeys => ({ ...keys, statement, witness })
  const at = member.retired.findIndex(
    ({ epoch, endedBy }) => epoch === change.e && (endedBy === 0 || endedBy > change.n),
  )
  const era = member.retired[at]
  if (!era) {
    const retired = [...member.retired, ended(member.keys)]
    return { ...member, keys: after(member.keys), retired }
  }
  const split = [ended(era.keys), { ...era, keys: after(era.keys) }]
  return { ...member, retired: member.retired.toSpliced(at, 1, ...split) }
}

/** Returns all statement keys of `site` in `epoch`, newest first, for unnumbered documents. */
export function statementVerifiers(
  view: View<LedgerTables>,
  site: SiteName,
  epoch: number,
): Verifier[] {
  const member = view.get('ledgerMembers', site)
  if (!member) return []
  const name = statementSignerName(site, epoch)
  return erasOf(member)
    .filter((era) => era.epoch === epoch)
    .map(({ keys }) => ({ name, publicKey: bytesOf(keys.statement) }))
}

/** Returns the key that signs the checkpoints of `site` in `epoch`. */
export function logVerifier(
  member: MemberKeys,
  site: SiteName,
  at: { readonly fed: FederationId; readonly epoch: number },
): Verifier | undefined {
  const era = erasOf(member).find(({ epoch }) => epoch === at.epoch)
  if (!era) return undefined
  return { name: logOrigin(site, at.fed, at.epoch), publicKey: bytesOf(era.keys.log) }
}

/** Returns a site's key history, newest first. */
export function erasOf(member: MemberKeys): { readonly epoch: number; readonly keys: SiteKeys }[] {
  return [{ epoch: member.epoch, keys: member.keys }, ...member.retired.toReversed()]
}

/** Returns a site's witness keys, newest first. */
export function witnessVerifiersOf(site: SiteName, member: MemberKeys): Verifier[] {
  return erasOf(member).map(({ epoch, keys }) => ({
    name: witnessSignerName(site, epoch),
    publicKey: bytesOf(keys.witness),
  }))
}

/** Checks that each key is canonical and of prime order, and that no key serves two purposes. */
export function checkKeys(root: string, keys: SiteKeys): Outcome<Uint8Array, LedgerRefusal> {
  const all = [root, keys.log, keys.statement, keys.witness, keys.network]
  if (new Set(all).size !== all.length) {
    return refuse({ reason: 'bad_key', detail: 'the same key is used for two purposes' })
  }
  for (const text of all.slice(1)) {
    const key = keyOf(text)
    if (!key.ok) return key
  }
  return keyOf(root)
}

export function keyOf(text: string): Outcome<Uint8Array, LedgerRefusal> {
  const known = validKeys.get(text)
  if (known) return ok(known)
  const key = checkPublicKey(bytesOf(text))
  if (!key.ok) return key
  if (validKeys.size >= validKeysMax) validKeys.clear()
  validKeys.set(toHex(key.value), key.value)
  return ok(key.value)
}

/** Cache of decoded keys. The same few keys sign most entries. */
const validKeys = new Map<string, Uint8Array>()
const validKeysMax = 4_096

function bytesOf(text: string): Uint8Array {
  return fromHex(text) ?? new Uint8Array()
}

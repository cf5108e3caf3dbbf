// Stores the vouch notes of this site's users, and finds the chain that lets one key enter the
// tasks of another [LOGIN-4]. The notes have been verified before an event reaches this file.
//
// Invariant: a chain ends at a key that is valid now. From a key that has ended it leads only to
// older keys, unless that key signed the job, so a revoked key passes no access on to newer ones.

import { toHex, type KeyPair } from '../../../base/crypto.ts'
import { compareBytes, type SiteName } from '../../../base/ids.ts'
import type { View } from '../../../base/tables.ts'
import { userSignerName } from '../../../rules/jobs/job.ts'
import { signVouch, vouchChainMax, vouchOutlastsMs } from '../../../rules/jobs/users/vouch.ts'
import type { EventOf } from '../../model/events.ts'
import type { CoreTables } from '../../model/tables.ts'
import { answer, type Turn } from '../../model/turn.ts'
import type { StoredVouch } from '../../model/user-records.ts'
import { isActive, keysOf } from './users.ts'

const vouchesPerKeyMax = 8

/** A note is stored with the newer of its two keys, so that it is deleted with that key. */
export function onKeysVouched(turn: Turn, event: EventOf<'keysVouched'>): void {
  const { view, now } = turn
  const { request, user, vouches } = event
  const isUsers = (key: string): boolean => {
    const known = view.get('keys', key)
    return known?.user === user && known.auditor === undefined && isActive(known, now)
  }
  const other = vouches.flatMap(({ from, to }) => [from, to]).find((key) => !isUsers(key))
  if (other !== undefined) {
    const detail = `key ${other.slice(0, 8)} is not a valid key of ${user}`
    return answer(turn, request, { kind: 'refused', code: 'not_yours', detail })
  }
  // Nothing below can fail.
  for (const vouch of vouches) {
    const [from, to] = [view.get('keys', vouch.from)!, view.get('keys', vouch.to)!]
    const [key, known] = from.sinceEpochMs > to.sinceEpochMs ? [vouch.from, from] : [vouch.to, to]
    const kept = (known.vouches ?? []).filter(
      (one) => one.from !== vouch.from || one.to !== vouch.to,
    )
    view.put('keys', key, { ...known, vouches: [...kept, vouch].slice(-vouchesPerKeyMax) })
  }
  answer(turn, request, { kind: 'done', detail: 'stored' })
}

/**
 * Returns the shortest chain of notes from the key `owner` to the key `requester`: empty for the
 * same key, and undefined if there is none.
 */
export function vouchesFor(
  view: View<CoreTables>,
  requester: string,
  owner: string,
  now: number,
): readonly string[] | undefined {
  if (requester === owner) return []
  const user = view.get('keys', owner)?.user
  if (user === undefined) return undefined
  const keys = keysOf(view, user).filter(([, known]) => known.state !== 'forgotten')
  const valid = new Set(keys.filter(([, known]) => isActive(known, now)).map(([key]) => key))
  if (!valid.has(requester)) return undefined
  const vouches = keys
    .flatMap(([newer, known]) =>
      (known.vouches ?? []).filter(
        ({ from, to, untilEpochMs }) =>
          untilEpochMs > now &&
          (from === newer || (valid.has(to) && (valid.has(from) || from === owner))),
      ),
    )
    .sort((a, b) => compareBytes(a.note, b.note))
  const chains = new Map<string, readonly string[]>([[owner, []]])
  for (let length = 0; length < vouchChainMax; length++) {
    for (const { from, to, note } of vouches) {
      const chain = chains.get(from)
      if (chain?.length === length && !chains.has(to)) chains.set(to, [...chain, note])
    }
  }
  return chains.get(requester)
}

/** Signs the note with which a token whose key the daemon has lets an older key enter its tasks. */
export function vouchOfToken(
  key: KeyPair,
  token: { readonly user: string; readonly untilEpochMs: number },
  { home, to }: { readonly home: SiteName; readonly to: string },
): StoredVouch {
  const { user } = token
  const from = toHex(key.publicKey)
  const untilEpochMs = token.untilEpochMs + vouchOutlastsMs
  const signer = { name: userSignerName(user), key }
  const note = signVouch({ user, home, from, to, until_ms: untilEpochMs }, signer)
  return { from, to, untilEpochMs, note }
}

// The people of this site: which keys belong to whom [NAME-1 to NAME-6]. Whoever has a name here
// has it by a login or a key that was checked before an event comes to this file.
//
// Invariants: a key belongs to one name for ever; a key that was taken back is never good again; a
// name belongs to one account of the machine until the administrator forgets it.

import type { View } from '../../../base/tables.ts'
import { countSpending } from '../../ledger/spending.ts'
import type { EventOf } from '../../model/events.ts'
import type { CoreTables } from '../../model/tables.ts'
import { answer, setTimer, type Turn } from '../../model/turn.ts'
import type { HeardProject, KnownKey } from '../../model/user-records.ts'

const keysEachMax = 64
const keysMax = 100_000

/** Whether the key may speak for that name [NAME-1]. */
export function isKeyOf(view: View<CoreTables>, key: string, user: string): boolean {
  const known = view.get('keys', key)
  return known?.state === 'good' && known.user === user && known.auditor === undefined
}

/**
 * Whether who has the key `asker` controls what the key `owner` has signed [NAME-4]: it is the same
 * key, or both belong to one person.
 */
export function speaksFor(view: View<CoreTables>, asker: string, owner: string): boolean {
  const from = view.get('keys', asker)
  if (from && (from.state !== 'good' || from.auditor)) return false
  if (asker === owner) return true
  const to = view.get('keys', owner)
  return from !== undefined && to !== undefined && to.state !== 'forgotten' && from.user === to.user
}

export function keysOf(
  view: View<CoreTables>,
  user: string,
): readonly (readonly [string, KnownKey])[] {
  return [...view.entries('keys')].filter(([, key]) => key.user === user)
}

export function onKeyProven(turn: Turn, { request, key, proven }: EventOf<'keyProven'>): void {
  const { view, now } = turn
  const refusal = whyNotBound(turn, key, proven)
  if (refusal) return answer(turn, request, { kind: 'refused', ...refusal })
  const known = view.get('keys', key)
  const { untilEpochMs } = proven
  // A browser that is let in again has its time anew.
  if (!known || (known.untilEpochMs !== undefined && untilEpochMs !== undefined)) {
    view.put('keys', key, { ...proven, sinceEpochMs: now, state: 'good' })
  }
  if (untilEpochMs !== undefined) setTimer(turn, `key/${key}`, untilEpochMs)
  const detail = `the key ${key.slice(0, 8)} is ${proven.user}'s`
  answer(turn, request, { kind: 'done', detail })
}

function whyNotBound(
  { view }: Turn,
  key: string,
  { user, account, untilEpochMs, auditor }: EventOf<'keyProven'>['proven'],
): { readonly code: string; readonly detail: string } | undefined {
  const kept = view.get('keys', key)
  if (kept?.state === 'good' && kept.auditor !== auditor) {
    const detail =
      `this browser is logged in as ${kept.auditor ? 'an auditor' : kept.user}; open ` +
      'the link in another one, or in a private window'
    return { code: 'not_yours', detail }
  }
  const isBrowser = kept?.untilEpochMs !== undefined && untilEpochMs !== undefined
  // The jobs that a key has signed stay with the person who signed them.
  if (isBrowser && (kept.user !== user || kept.state === 'forgotten')) {
    const detail = `this browser's key belongs to ${kept.user}; the page makes another one`
    return { code: 'other_person', detail }
  }
  const known = isBrowser ? undefined : kept
  if (known && known.state !== 'good') {
    const detail =
      `the key ${key.slice(0, 8)} was taken back; remove its file, and a new key is ` + 'made'
    return { code: 'key_removed', detail }
  }
  if (known && known.user !== user) {
    const detail =
      `the key ${key.slice(0, 8)} belongs to ${known.user}, and you are ${user}; ` +
      'name another file with GRIDNODE_USER_KEY, and a new key is made'
    return { code: 'not_yours', detail }
  }
  const own = keysOf(view, user).filter(([, one]) => one.state !== 'forgotten')
  const other = own.find(([, one]) => one.account >= 0 && account >= 0 && one.account !== account)
  if (other) {
    const detail =
      `${user} was account ${other[1].account} and is now ${account}; the ` +
      `administrator can say gridnode people forget ${user}`
    return { code: 'name_taken', detail }
  }
  if (known) return undefined
  const good = own.filter(([, one]) => one.state === 'good').length
  const hasRoom = good < keysEachMax && own.length < 16 * keysEachMax
  if (hasRoom && view.howMany('keys', everyKey) < keysMax) return undefined
  const detail = `${user} has ${good} keys here; take some back: gridnode account keys`
  return { code: 'too_many_keys', detail }
}

const everyKey = (): boolean => true

/** One of a person's own keys, or any when the administrator asks. */
export function onKeyRemoved(turn: Turn, { request, user, key }: EventOf<'keyRemoved'>): void {
  const found = keysOf(turn.view, user).filter(
    ([id, one]) => one.state === 'good' && id.startsWith(key),
  )
  const [only] = found
  if (!only || found.length > 1) {
    const detail = `${only ? found.length : 'no'} keys of ${user} begin with ${key}`
    const code = only ? 'ambiguous' : 'not_found'
    return answer(turn, request, { kind: 'refused', code, detail })
  }
  turn.view.put('keys', only[0], { ...only[1], state: 'removed' })
  answer(turn, request, {
    kind: 'done',
    detail: `the key ${only[0].slice(0, 8)} is no longer ${user}'s`,
  })
}

/** A browser's time is over. Jobs that it has signed stay the person's, so their key stays, too. */
export function onKeyEnded({ view }: Turn, key: string): void {
  const known = view.get('keys', key)
  if (!known || known.untilEpochMs === undefined) return
  const hasJobs = [...view.entries('jobNotes')].some(([, { document }]) => document.key === key)
  if (!hasJobs) view.remove('keys', key)
  else if (known.state === 'good') view.put('keys', key, { ...known, state: 'removed' })
}

/** The person has left, or the name has a new owner. */
export function onUserForgotten(turn: Turn, { request, user }: EventOf<'personForgotten'>): void {
  const found = keysOf(turn.view, user).filter(([, one]) => one.state !== 'forgotten')
  if (found.length === 0) {
    const detail = `no key of ${user} is known here`
    return answer(turn, request, { kind: 'refused', code: 'not_found', detail })
  }
  for (const [id, one] of found) turn.view.put('keys', id, { ...one, state: 'forgotten' })
  answer(turn, request, {
    kind: 'done',
    detail: `${found.length} keys of ${user} were taken back`,
  })
}

/** [SLICE-1] Kept for when the authority is away. */
export function onProjectHeard(turn: Turn, { project, heard }: EventOf<'projectHeard'>): void {
  const known = turn.view.get('projects', project)
  const text = ({ people, each, most, isSlow }: HeardProject): string =>
    [...people, each?.amount, each?.period, most, isSlow].join(' ')
  if (known && text(known) === text(heard)) return
  turn.view.put('projects', project, heard)
  // What one person has spent counts from the first limit on, for the whole period.
  if (known?.each?.period !== heard.each?.period) countSpending(turn)
}

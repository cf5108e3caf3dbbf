// Tracks which keys belong to which users of this site [NAME-1 to NAME-6]. The user's login or key
// has been verified before an event reaches this file.
//
// Invariants: a key belongs to one user name forever; a revoked key never becomes valid again; a
// name belongs to one system account until the administrator removes the user; keys that expire
// cannot extend each other indefinitely.

import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import type { View } from '../../../base/tables.ts'
import { countSpending } from '../../ledger/spending.ts'
import type { EventOf } from '../../model/events.ts'
import type { CoreTables } from '../../model/tables.ts'
import { answer, setTimer, type Turn } from '../../model/turn.ts'
import type { CachedProject, KnownKey } from '../../model/user-records.ts'
import { hasSignedJobs } from '../archive/job-records.ts'
import { isSameToken } from './token-budgets.ts'

const keysEachMax = 64
const keysMax = 100_000

/** Returns whether a key has neither been revoked nor expired. */
export function isActive({ state, token, untilEpochMs = Infinity }: KnownKey, now = 0): boolean {
  const isValid = token ? token.active !== undefined && state !== 'forgotten' : state === 'good'
  return isValid && untilEpochMs > now
}

/** Returns whether the key is valid for this user [NAME-1]. A token's key is not. */
export function isKeyOf(view: View<CoreTables>, key: string, user: string): boolean {
  const known = view.get('keys', key)
  return known?.state === 'good' && known.user === user && known.auditor === undefined
}

/**
 * Returns whether the key `requester` may read the jobs signed by the key `owner` [NAME-4]: it is
 * the same key, or both belong to the same user. A token of scope `submit` has only its own jobs,
 * including those of its earlier keys and of the other tokens of its job [TOKEN-2] [TOKEN-6].
 */
export function speaksFor(view: View<CoreTables>, requester: string, owner: string): boolean {
  const from = view.get('keys', requester)
  if (from && (!isActive(from) || from.auditor || from.token?.scope === 'allocations')) return false
  if (requester === owner) return true
  const to = view.get('keys', owner)
  if (!from || !to || to.state === 'forgotten' || from.user !== to.user) return false
  return from.token?.scope !== 'submit' || isSameToken(view, requester, owner)
}

/** Returns whether the key `requester` may also modify the jobs signed by the key `owner`. */
export function mayControl(view: View<CoreTables>, requester: string, owner: string): boolean {
  return view.get('keys', requester)?.token?.scope !== 'read' && speaksFor(view, requester, owner)
}

export function keysOf(
  view: View<CoreTables>,
  user: string,
): readonly (readonly [string, KnownKey])[] {
  return [...view.entries('keys')].filter(([, key]) => key.user === user)
}

export function onKeyProven(turn: Turn, event: EventOf<'keyProven'>): void {
  const { view, now } = turn
  const { request, key } = event
  const approved = asApproved(turn, event)
  if (!approved.ok) return answer(turn, request, { kind: 'refused', ...approved.refusal })
  const proven = approved.value
  const refusal = whyNotBound(turn, key, proven)
  if (refusal) return answer(turn, request, { kind: 'refused', ...refusal })
  const known = view.get('keys', key)
  const { untilEpochMs } = proven
  if (!known || isRenewal(known, proven)) {
    const vouches = known?.vouches && { vouches: known.vouches }
    view.put('keys', key, { ...proven, ...vouches, sinceEpochMs: now, state: 'good' })
    setTimer(turn, `key/${key}`, untilEpochMs)
  }
  const detail = `key ${key.slice(0, 8)} belongs to ${proven.user}`
  answer(turn, request, { kind: 'done', detail })
}

type Proven = EventOf<'keyProven'>['proven']

interface Refusal {
  readonly code: string
  readonly detail: string
}

/** The refusal of a request whose key has ended while the daemon was verifying the request. */
export function keyRevoked(key: string): Refusal {
  return { code: 'key_removed', detail: `key ${key.slice(0, 8)} was revoked` }
}

/**
 * [LOGIN-5] Limits a key to the lifetime of the key that approves it. The key of a login node is
 * exempt, because its user's next command would renew it; the keys that it approves are not.
 */
function asApproved(
  { view, now }: Turn,
  { key, proven, approvedBy }: EventOf<'keyProven'>,
): Outcome<Proven, Refusal> {
  if (approvedBy === undefined) return ok(proven)
  const approver = view.get('keys', approvedBy)
  if (!approver || !isActive(approver, now)) return refuse(keyRevoked(approvedBy))
  // [TOKEN-5] Its signed request can also arrive at a socket, or from another site.
  if (approver.how === 'browser') {
    return refuse({ code: 'not_yours', detail: 'a browser cannot add keys; use the command line' })
  }
  const limit = approver.untilEpochMs
  if (limit === undefined) return ok(proven)
  const elsewhere = 'run this command on a machine of the site, or ask its administrator'
  if (key === approvedBy) {
    return refuse({ code: 'not_yours', detail: `a login cannot renew itself; ${elsewhere}` })
  }
  if (approver.account >= 0) return ok(proven)
  if (proven.untilEpochMs === undefined) {
    const detail = `a login cannot add a key that does not expire; ${elsewhere}`
    return refuse({ code: 'not_yours', detail })
  }
  const known = view.get('keys', key)
  const granted = known && isActive(known) && known.admin === proven.admin ? known.untilEpochMs : 0
  const untilEpochMs = Math.min(proven.untilEpochMs, Math.max(limit, granted ?? 0))
  return ok({ ...proven, untilEpochMs })
}

/**
 * Logging in again renews the expiry time of a browser or a remote login. A revoked one has none, so
 * it is never renewed.
 */
function isRenewal({ how, untilEpochMs, state }: KnownKey, proven: Proven): boolean {
  if (untilEpochMs === undefined) return false
  if (how !== 'remote') return proven.how === 'browser'
  return state !== 'forgotten' && proven.how !== 'browser'
}

function whyNotBound({ view }: Turn, key: string, proven: Proven): Refusal | undefined {
  const { user, account, auditor } = proven
  const stored = view.get('keys', key)
  if (stored?.token) {
    return { code: 'token_scope', detail: `the token ${stored.token.name} cannot become a login` }
  }
  if (stored?.state === 'good' && stored.auditor !== auditor) {
    const detail =
      `this browser is logged in as ${stored.auditor ? 'an auditor' : stored.user}; open the link ` +
      'in another browser or a private window'
    return { code: 'not_yours', detail }
  }
  const isRenewed = stored !== undefined && isRenewal(stored, proven)
  const isBrowser = isRenewed && stored.how !== 'remote'
  // The jobs signed with a key remain the property of the user who signed them.
  if (isBrowser && (stored.user !== user || stored.state === 'forgotten')) {
    const detail = `this browser's key belongs to ${stored.user}; the page will generate a new key`
    return { code: 'other_person', detail }
  }
  if (stored?.how === 'browser' && proven.how === 'browser' && !isRenewed) {
    const detail = "this browser's key was revoked; the page will generate a new key"
    return { code: 'other_person', detail }
  }
  const known = isBrowser ? undefined : stored
  if (known && known.state !== 'good' && !isRenewed) {
    const advice =
      known.how === 'remote'
        ? 'run gridnode logout, then log in again'
        : 'delete its file to generate a new key'
    const detail = `key ${key.slice(0, 8)} was revoked; ${advice}`
    return { code: 'key_removed', detail }
  }
  if (known && known.user !== user) {
    const detail =
      proven.how === 'remote'
        ? `key ${key.slice(0, 8)} already belongs to ${known.user}`
        : `key ${key.slice(0, 8)} belongs to ${known.user}, but you are ${user}; set ` +
          'GRIDNODE_USER_KEY to another file to generate a new key'
    return { code: 'not_yours', detail }
  }
  const own = keysOf(view, user).filter(([, one]) => one.state !== 'forgotten' && !one.token)
  const other = own.find(([, one]) => one.account >= 0 && account >= 0 && one.account !== account)
  if (other) {
    const detail =
      `the uid of ${user} changed from ${other[1].account} to ${account}; an administrator can ` +
      `run gridnode users remove ${user}`
    return { code: 'name_taken', detail }
  }
  if (known?.state === 'good') return undefined
  const valid = own.filter(([, one]) => one.state === 'good').length
  const isBelowLimit = valid < keysEachMax && own.length < 16 * keysEachMax
  if (isBelowLimit && view.countWhere('keys', isUserKey) < keysMax) return undefined
  const detail = `${user} already has ${valid} keys at this site; revoke some with gridnode account keys`
  return { code: 'too_many_keys', detail }
}

/** Tokens have their own limits. */
const isUserKey = ({ token }: KnownKey): boolean => token === undefined

/** Revokes one of a user's keys, at the request of that user or an administrator. */
export function onKeyRemoved(turn: Turn, event: EventOf<'keyRemoved'>): void {
  const { request, user, key, isLogout } = event
  const found = keysOf(turn.view, user).filter(([id, one]) => isActive(one) && id.startsWith(key))
  const [only] = found
  if (!only || found.length > 1) {
    const detail = `${only ? found.length : 'no'} keys of ${user} start with ${key}`
    const code = only ? 'ambiguous' : 'not_found'
    return answer(turn, request, { kind: 'refused', code, detail })
  }
  const [id, known] = only
  if (isLogout && known.how === 'browser') turn.view.put('keys', id, { ...known, state: 'removed' })
  else revokeKey(turn, id)
  const what = known.token ? `token ${known.token.name}` : `key ${id.slice(0, 8)}`
  answer(turn, request, { kind: 'done', detail: `revoked ${what} of ${user}` })
}

export function revokeKey(turn: Turn, key: string): void {
  const { view, now } = turn
  const known = view.get('keys', key)!
  if (known.token) {
    const { active: _active, ...token } = known.token
    view.put('keys', key, { ...known, token: { ...token, revokedEpochMs: now } })
    // The timer schedules the deletion of the record.
    return setTimer(turn, `key/${key}`, now)
  }
  const { untilEpochMs: _until, ...permanent } = known
  view.put('keys', key, { ...permanent, state: 'removed' })
}

/**
 * Expires a browser or a remote login. Its key stays on record if it has signed jobs, so that the user still owns
 * them.
 */
export function onKeyEnded({ view }: Turn, key: string): void {
  const known = view.get('keys', key)
  if (!known || known.untilEpochMs === undefined) return
  if (!hasSignedJobs(view, key)) view.remove('keys', key)
  else if (known.state === 'good') view.put('keys', key, { ...known, state: 'removed' })
}

/** Revokes all keys of a user who has left or whose name has been reassigned. */
export function onUserRemoved(turn: Turn, { request, user }: EventOf<'userRemoved'>): void {
  const found = keysOf(turn.view, user).filter(([, one]) => one.state !== 'forgotten')
  const claimed = turn.view.get('claimedGroups', user)
  if (claimed) turn.view.remove('claimedGroups', user)
  if (found.length === 0 && !claimed) {
    const detail = `${user} has no keys at this site`
    return answer(turn, request, { kind: 'refused', code: 'not_found', detail })
  }
  for (const [id, one] of found) turn.view.put('keys', id, { ...one, state: 'forgotten' })
  answer(turn, request, {
    kind: 'done',
    detail: `revoked ${found.length} ${found.length === 1 ? 'key' : 'keys'} of ${user}`,
  })
}

/** [ALLOW-15] Replaces the user's groups. */
export function onGroupsClaimed(
  { view, now }: Turn,
  { user, source, groups }: EventOf<'groupsClaimed'>,
): void {
  if (!view.get('claimedGroups', user) && view.count('claimedGroups') >= keysMax) return
  view.put('claimedGroups', user, { source, groups, epochMs: now })
}

/** [SLICE-1] Caches a project's settings for use while its authority is unreachable. */
export function onProjectReceived(
  turn: Turn,
  { project, heard: received }: EventOf<'projectReceived'>,
): void {
  const known = turn.view.get('projects', project)
  const text = ({ people, each, most, isSlow, term }: CachedProject): string =>
    [
      ...people,
      each?.amount,
      each?.period,
      most,
      isSlow,
      term?.fromEpochMs,
      term?.untilEpochMs,
      term?.removedEpochMs,
    ].join(' ')
  if (known && text(known) === text(received)) return
  turn.view.put('projects', project, received)
  // Once a per-user limit is set, it applies to the user's spending in the entire period.
  if (known?.each?.period !== received.each?.period) countSpending(turn)
}

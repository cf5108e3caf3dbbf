// Creates, renews, expires and deletes API tokens, and admits their jobs [TOKEN-2 to TOKEN-7].
//
// Invariants: a token's key is new, and is never stored as `good`. The record of an ended token
// stays while it has jobs, so that they keep their owner and their budget. The first record of a
// renewed token stays while it has later ones, so that its key cannot be registered again.

import type { JobId } from '../../../base/ids.ts'
import type { View } from '../../../base/tables.ts'
import { clampMicrocredits, formatCredits, hourMs } from '../../../base/units.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import { maySubmit, scopeTexts } from '../../../rules/jobs/users/token.ts'
import type { EventOf } from '../../model/events.ts'
import type { CoreTables } from '../../model/tables.ts'
import { answer, setTimer, type Turn } from '../../model/turn.ts'
import type { KnownKey, NewToken } from '../../model/user-records.ts'
import { hasSignedJobs } from '../archive/job-records.ts'
import {
  addUse,
  budgetKey,
  keysOfBudget,
  setBudget,
  tokenBalance,
  wakeJobsOf,
  whyBudgetTooLow,
} from './token-budgets.ts'
import { isActive, isKeyOf, keyRevoked, keysOf, revokeKey } from './users.ts'

interface Refusal {
  readonly code: string
  readonly detail: string
}

export const tokenJobsOpenMax = 1_000
/** Limit on the active tokens of a user, and separately of a job. */
const activeMax = 64
/** Limit on the records of a user's tokens, and separately of the tokens of the user's jobs. */
const recordsEachMax = 4_096
const recordsMax = 100_000
/** How long an ended token stays on record, so that its holder learns when it ended. */
const retentionMs = 30 * 24 * hourMs

export function onTokenAdded(turn: Turn, event: EventOf<'tokenAdded'>): void {
  const { request, key, token, approvedBy } = event
  const refusal = whyNotApproved(turn, approvedBy, token.user) ?? addToken(turn, key, token)
  if (refusal) return answer(turn, request, { kind: 'refused', ...refusal })
  // [CHILD-2] The job's last task at the host may have ended since the host asked.
  if (token.parent && turn.view.get('jobs', token.parent)) turn.toPlace.add(token.parent)
  answer(turn, request, { kind: 'done', detail: `added token ${token.name} of ${token.user}` })
}

export function onTokenBudgetChanged(turn: Turn, event: EventOf<'tokenBudgetChanged'>): void {
  const { request, key, budget, approvedBy } = event
  const known = turn.view.get('keys', key)
  if (!known?.token || !isActive(known, turn.now)) {
    return answer(turn, request, {
      kind: 'refused',
      code: 'not_found',
      detail: 'the token has ended',
    })
  }
  const refusal = whyNotApproved(turn, approvedBy, known.user)
  if (refusal) return answer(turn, request, { kind: 'refused', ...refusal })
  const id = budgetKey(key, known.token)
  const detail = whyBudgetTooLow(turn.view, id, budget)
  if (detail !== undefined) return answer(turn, request, { kind: 'refused', code: 'state', detail })
  // Nothing below can fail.
  setBudget(turn, id, budget)
  answer(turn, request, { kind: 'done', detail: `set the budget to ${formatCredits(budget)}` })
}

/** The requesting key may have been revoked since the daemon checked it. */
function whyNotApproved(
  { view }: Turn,
  key: string | undefined,
  user: string,
): Refusal | undefined {
  return key === undefined || isKeyOf(view, key, user) ? undefined : keyRevoked(key)
}

/** Returns undefined if the token was stored. */
export function addToken(turn: Turn, key: string, token: NewToken): Refusal | undefined {
  const { view } = turn
  const refusal = whyNotRenewed(turn, token) ?? whyNotAdded(turn, key, token)
  if (refusal) return refusal
  // Nothing below can fail.
  const { user, untilEpochMs, about, vouches, replaces, ...limits } = token
  const origin = replaces && budgetKey(replaces, view.get('keys', replaces)!.token!)
  if (origin) {
    endToken(turn, replaces)
    setBudget(turn, origin, token.budget)
  }
  // The owner may have altered the parent since the host asked for this token.
  const budget = view.get('jobOrders', token.parent ?? '')?.changed.may_submit ?? token.budget
  view.put('keys', key, {
    user,
    account: -1,
    how: 'token',
    about: about ?? token.name,
    sinceEpochMs: turn.now,
    state: 'removed',
    untilEpochMs,
    token: {
      ...limits,
      budget,
      active: 1,
      ...(origin && { origin }),
    },
    ...(vouches && { vouches }),
  })
  setTimer(turn, `key/${key}`, untilEpochMs)
  return undefined
}

/** [TOKEN-6] */
function whyNotRenewed(
  { view }: Turn,
  { user, name, budget, replaces }: NewToken,
): Refusal | undefined {
  if (replaces === undefined) return undefined
  const known = view.get('keys', replaces)
  if (known?.user !== user || known.state === 'forgotten' || known.token?.name !== name) {
    return { code: 'not_found', detail: `${user} has no token named ${name}` }
  }
  // A ruling may have exceeded the budget, which must not prevent a new secret.
  if (budget === known.token.budget) return undefined
  const detail = whyBudgetTooLow(view, budgetKey(replaces, known.token), budget)
  return detail === undefined ? undefined : { code: 'state', detail }
}

function whyNotAdded(
  { view, now }: Turn,
  key: string,
  { user, name, parent, replaces }: NewToken,
): Refusal | undefined {
  if (view.get('keys', key)) {
    return { code: 'not_yours', detail: `key ${key.slice(0, 8)} is already registered` }
  }
  const alike = keysOf(view, user)
    .filter(([id]) => id !== replaces)
    .map(([, known]) => known)
    .filter(({ token }) => token && (token.parent === undefined) === (parent === undefined))
  const active = alike.filter((known) => isActive(known, now) && known.token?.parent === parent)
  if (parent === undefined && active.some(({ token }) => token?.name === name)) {
    const detail = `${user} already has a token named ${name}; renew it or choose another name`
    return { code: 'token_exists', detail }
  }
  if (active.length >= activeMax) {
    const detail = parent
      ? `job ${parent} has reached the limit of ${activeMax} tokens`
      : `${user} has reached the limit of ${activeMax} tokens; run gridnode account token remove`
    return { code: 'too_many_keys', detail }
  }
  if (alike.length < recordsEachMax && view.countWhere('keys', isToken) < recordsMax) {
    return undefined
  }
  const detail = 'too many tokens were created recently; try again once their jobs are purged'
  return { code: 'too_many_keys', detail }
}

const isToken = ({ token }: KnownKey): boolean => token !== undefined

/** Revokes a token. Its jobs continue. */
export function endToken(turn: Turn, key: string): void {
  if (turn.view.get('keys', key)?.token?.active) revokeKey(turn, key)
}

/** Returns the active tokens of a job's tasks. */
export function tokensOfJob(
  view: View<CoreTables>,
  job: JobId,
): readonly (readonly [string, KnownKey])[] {
  return [...view.entries('keys')].filter(
    ([, known]) => known.token?.parent === job && isActive(known),
  )
}

/** Expires a token, and later deletes its record. */
export function onTokenDue(turn: Turn, key: string): void {
  const { view, now } = turn
  const known = view.get('keys', key)
  if (!known?.token) return
  const { active, ...token } = known.token
  if (active) view.put('keys', key, { ...known, token })
  const id = budgetKey(key, token)
  // [TOKEN-7] Jobs that wait for the budget may have to end.
  wakeJobsOf(turn, id)
  const keptMs = token.parent ? hourMs : retentionMs
  const deleteEpochMs = (token.revokedEpochMs ?? known.untilEpochMs ?? now) + keptMs
  if (now < deleteEpochMs) return setTimer(turn, `key/${key}`, deleteEpochMs)
  // The cost of purged jobs limits the other children for as long as the parent or one of them runs.
  const parent = token.parent && view.get('jobs', token.parent)
  const isInUse =
    (parent && parent.state.kind !== 'ended') || view.get('tokenUse', token.parent ?? '')?.openJobs
  const isShared = token.purged !== undefined && isInUse
  const isOrigin = id === key && keysOfBudget(view, id).length > 1
  if (isShared || isOrigin || hasJobs(turn, key, known))
    return setTimer(turn, `key/${key}`, now + 24 * hourMs)
  const first = view.get('keys', token.origin ?? '')
  if (first?.token) {
    // [TOKEN-6] The cost of purged jobs also limits the later keys.
    const purged = clampMicrocredits((first.token.purged ?? 0n) + (token.purged ?? 0n))
    view.put('keys', id, { ...first, token: { ...first.token, purged } })
  } else addUse(view, key, { spent: -(token.purged ?? 0n), held: 0n, openJobs: 0, jobs: 0 })
  view.remove('keys', key)
}

/** [TOKEN-7] Returns whether the token that has this key, or the parent job, has ended. */
export function isBudgetFinal({ view, now }: Turn, key: string): boolean {
  const known = view.get('keys', key)
  if (!known?.token) return false
  const { parent } = known.token
  if (parent) return view.get('jobs', parent)?.state.kind !== 'open'
  if (isActive(known, now)) return false
  return !keysOfBudget(view, budgetKey(key, known.token)).some(([, one]) => isActive(one, now))
}

function hasJobs({ view }: Turn, key: string, { token }: KnownKey): boolean {
  if (!token || !view.get('tokenUse', budgetKey(key, token))?.jobs) return false
  return hasSignedJobs(view, key)
}

/** Returns why a job is rejected because its key has ended, or because of its token's limits. */
export function tokenRefusal({ view, now }: Turn, { key, user }: JobDocument): Refusal | undefined {
  const known = view.get('keys', key)
  const balance = tokenBalance(view, key)
  if (!known) return undefined
  if (!balance) return isActive(known, now) ? undefined : keyRevoked(key)
  const { name, scope } = balance.token
  if (!isActive(known, now)) return { code: 'token_ended', detail: `the token ${name} has ended` }
  if (known.user !== user) {
    return { code: 'not_yours', detail: `the token ${name} belongs to ${known.user}, not ${user}` }
  }
  if (!maySubmit(scope)) {
    return { code: 'token_scope', detail: `the token ${name} ${scopeTexts[scope]}` }
  }
  if (balance.openJobs < tokenJobsOpenMax) return undefined
  const detail =
    `the token ${name} has reached its limit of ${tokenJobsOpenMax} active jobs; wait for some ` +
    'to finish'
  return { code: 'too_many_jobs', detail }
}

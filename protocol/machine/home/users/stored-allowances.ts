// Sets, renews and removes the dated allowances of commands and the API [ALLOW-12] [ALLOW-14].
//
// Invariants: a repeated request writes nothing. A removed allowance stays on record, because the
// name of its project would otherwise become a label without a limit.

import { monthAfter, monthOf } from '../../../base/months.ts'
import {
  longestPeriodMonths,
  type DatedAllowance,
  type Project,
} from '../../../rules/jobs/users/allowance.ts'
import { grantsMax, termKey, withGrant } from '../../../rules/jobs/users/grants.ts'
import { termState } from '../../../rules/jobs/users/term.ts'
import { countSpending } from '../../ledger/spending.ts'
import { usageOf } from '../../ledger/usage-months.ts'
import type { EventOf } from '../../model/events.ts'
import { currentOf, isConfigured, isRemoved, payerKey } from '../../model/payers.ts'
import type { CoreTables } from '../../model/tables.ts'
import { answer, type Turn } from '../../model/turn.ts'
import type { PayerName, StoredAllowance } from '../../model/user-records.ts'
import { classifyAll } from '../queue/classes.ts'
import { wakeAll } from '../queue/parking.ts'
import { countQueues } from './queues.ts'

const recordsMax = 50_000

/** Like `onAllowanceRemoved`, responds with the key of the record, or '' if nothing has changed. */
export function onAllowanceSet(turn: Turn, event: EventOf<'allowanceSet'>): void {
  const { request } = event
  const { view, now } = turn
  const key = payerKey(event.wanted)
  const known = view.get('allowances', key)
  const current = known && currentOf(known, now)
  const active = current && termState(current.term, now) === 'active' ? current : undefined
  const wanted = { ...event.wanted, allowance: combined(active, event) }
  const detail =
    whyConfigured(turn, wanted) ??
    (event.isAdded ? whyNotAdded(active, wanted) : undefined) ??
    whyNotSet(turn, wanted, known)
  if (detail !== undefined) return answer(turn, request, { kind: 'refused', code: 'state', detail })
  const { renewal, ...rest }: StoredAllowance = known ? updated(known, wanted, now) : wanted
  // A grant may first have been set as a renewal by mistake.
  const isMistake =
    event.isAdded && renewal && termKey(renewal.term) === termKey(event.wanted.allowance.term)
  const next = { ...rest, ...(renewal && !isMistake && { renewal }) }
  if (known && valuesOf(settled(known, now)) === valuesOf(next)) {
    return answer(turn, request, { kind: 'done', detail: '' })
  }
  // Nothing below can fail.
  view.put('allowances', key, next)
  if (!known && isInUse(turn, wanted)) {
    countQueues(turn)
    countSpending(turn)
    classifyAll(turn)
  }
  wakeAll(turn)
  answer(turn, request, { kind: 'done', detail: key })
}

export function onAllowanceRemoved(turn: Turn, event: EventOf<'allowanceRemoved'>): void {
  const { view, now } = turn
  const { request, payer, name } = event
  const key = payerKey(event)
  const known = view.get('allowances', key)
  // A record that the configuration overrides can be removed, which resolves that conflict.
  const configured = known && !isRemoved(known) ? undefined : whyConfigured(turn, event)
  if (configured !== undefined)
    return answer(turn, request, { kind: 'refused', code: 'state', detail: configured })
  if (!known) {
    const detail = `${payer} ${name} has no dated allocation`
    return answer(turn, request, { kind: 'refused', code: 'not_found', detail })
  }
  if (isRemoved(known)) return answer(turn, request, { kind: 'done', detail: '' })
  // Nothing below can fail.
  view.put('allowances', key, removedAt(settled(known, now), now))
  if (isConfigured(turn.self.people, event)) recordConfigured(turn)
  wakeAll(turn)
  answer(turn, request, { kind: 'done', detail: key })
}

/**
 * [ALLOW-14] Stores each dated allowance of the configuration as a removed one. That record applies
 * once the section is deleted.
 */
export function recordConfigured({ view, self, now }: Turn): void {
  for (const [key, stored] of Array.from(view.entries('allowances'))) {
    if (!stored.isCopy || isConfigured(self.people, stored)) continue
    // The grace period of pending jobs starts now.
    view.put('allowances', key, removedAt(stored, now))
  }
  const record = (who: PayerName, { allowance, people: members, each }: Project): void => {
    const known = view.get('allowances', payerKey(who))
    if (known && !isRemoved(known)) return
    const dated = allowance?.period === 'total' ? allowance : known?.allowance
    if (!dated) return
    const copy = removedAt(
      { ...who, members, allowance: dated, ...(each !== undefined && { each }) },
      known?.allowance.term.removedEpochMs ?? now,
    )
    if (known?.isCopy && valuesOf(known) === valuesOf(copy)) return
    view.put('allowances', payerKey(who), { ...copy, isCopy: true })
  }
  for (const [name, project] of self.people?.projects ?? [])
    record({ payer: 'project', name }, project)
  for (const [name, allowance] of self.people?.people ?? [])
    record({ payer: 'user', name }, { allowance, people: [] })
}

function removedAt(stored: StoredAllowance, removedEpochMs: number): StoredAllowance {
  const { renewal: _renewal, isCopy: _isCopy, allowance, ...rest } = stored
  return { ...rest, allowance: { ...allowance, term: { ...allowance.term, removedEpochMs } } }
}

function whyConfigured({ self }: Turn, who: PayerName): string | undefined {
  if (!isConfigured(self.people, who)) return undefined
  return (
    `${who.payer} ${who.name} is defined in the site's configuration; change it there, or ` +
    `delete [${who.payer}.${who.name}] and run 'gridnode admin reload'`
  )
}

/** A request that repeats the total and the dates keeps the grants. */
function combined(
  active: DatedAllowance | undefined,
  { wanted: { allowance }, isAdded }: EventOf<'allowanceSet'>,
): DatedAllowance {
  if (active && isAdded) return withGrant(active, allowance)
  const isSame = active?.gets === allowance.gets && termKey(active.term) === termKey(allowance.term)
  return isSame && active.grants ? { ...allowance, grants: active.grants } : allowance
}

function whyNotAdded(
  active: DatedAllowance | undefined,
  { payer, name, allowance: { grants = [] } }: StoredAllowance,
): string | undefined {
  if (!active) return `${payer} ${name} has no active allocation to add a grant to`
  return grants.length > grantsMax
    ? `an allocation has at most ${grantsMax} grants; renew it instead`
    : undefined
}

function whyNotSet(
  { view, now }: Turn,
  wanted: StoredAllowance,
  known: StoredAllowance | undefined,
): string | undefined {
  if (!known) {
    return view.count('allowances') < recordsMax
      ? undefined
      : `the site has reached its limit of ${recordsMax} allocations`
  }
  // A portal may repeat the request for an old term after the renewal has taken effect.
  const { term } = currentOf(known, now)
  const { untilEpochMs, end } = wanted.allowance.term
  if (isRemoved(known) || untilEpochMs > Math.min(now, term.fromEpochMs)) return undefined
  return `the allocation that ended on ${end} has been replaced by one from ${term.start} to ${term.end}`
}

function valuesOf({ allowance, renewal, members, each }: StoredAllowance): string {
  const terms = [allowance, ...(renewal ? [renewal] : [])].map(({ gets, beyond, over, term }) =>
    [gets, beyond, over, term.fromEpochMs, term.untilEpochMs, term.removedEpochMs].join(' '),
  )
  const grants = allowance.grants?.map(({ gets, term }) => `${gets} ${termKey(term)}`)
  return JSON.stringify([terms, grants, members, String(each)])
}

/** Applies a renewal that has taken effect. */
function settled(known: StoredAllowance, now: number): StoredAllowance {
  const { renewal, ...rest } = known
  return renewal && renewal === currentOf(known, now) ? { ...rest, allowance: renewal } : known
}

/** A term that starts in the future does not cut the active one short. */
function updated(known: StoredAllowance, wanted: StoredAllowance, now: number): StoredAllowance {
  const { name, allowance, renewal } = settled(known, now)
  const [was, is] = [termState(allowance.term, now), termState(wanted.allowance.term, now)]
  if (was === 'active' && is === 'pending')
    return { ...wanted, name, allowance, renewal: wanted.allowance }
  // The result must not depend on the order in which a portal sends two consecutive terms.
  const follows =
    was === 'pending' && is === 'active' && wanted.allowance.term.end < allowance.term.start
  const next = follows ? allowance : renewal
  return { ...wanted, name, ...(next && { renewal: next }) }
}

/** Returns whether jobs have used the name, in which case their totals move to the new payer. */
function isInUse({ view, now }: Turn, who: PayerName): boolean {
  if (view.countHaving('jobNotes', payersOfJobs[who.payer], payerKey(who)) > 0) return true
  const months = Array.from({ length: longestPeriodMonths }, (_, at) =>
    monthAfter(monthOf(now), -at),
  )
  return who.payer === 'project' && usageOf(view, who, months).length > 0
}

const payersOfJobs = {
  user: ({ document: { user } }: CoreTables['jobNotes']) => payerKey({ payer: 'user', name: user }),
  project: ({ document: { project } }: CoreTables['jobNotes']) =>
    project && payerKey({ payer: 'project', name: project }),
}

/** [NAME-9] Deletes the user's own allowance. */
export function eraseAllowance({ view }: Turn, name: string): void {
  const key = payerKey({ payer: 'user', name })
  if (view.get('allowances', key)) view.remove('allowances', key)
}

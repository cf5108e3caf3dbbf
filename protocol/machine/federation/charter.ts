// Distributes the charter: the federation policy and the allocations granted by its authorities.
// Peers compare a single hash of all these statements and send them when the hashes differ.

import { sha256Hex } from '../../base/crypto.ts'
import { compareBytes, type Hash, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { honorsGrant } from '../../rules/ledger/decisions.ts'
import { isMember, isOwnStatement, issueStatement, logPublic } from '../../rules/ledger/ledger.ts'
import {
  everybody,
  parseStatement,
  type FederationPolicy,
  type GrantFields,
  type ParsedStatement,
} from '../../rules/ledger/statement.ts'
import { councilOf, openHead, policyOf, publicKey } from '../../rules/ledger/tables.ts'
import { isRetired } from '../ledger/credit-limits.ts'
import { onStatementRefused } from '../ledger/evidence-search.ts'
import { quarantine } from '../links/quarantine.ts'
import { whyNoPublicStatements } from '../links/readiness.ts'
import type { EventOf } from '../model/events.ts'
import type { MessageOf } from '../model/messages.ts'
import type { CoreTables } from '../model/tables.ts'
import { signingTime } from '../model/time-doubt.ts'
import { answer, count, send, type Turn } from '../model/turn.ts'
import { notReadyMessages, onlyGovernorsText, propose } from '../operator/governance/motions.ts'
import { closeExpelled } from '../operator/governance/standing.ts'

/** Returns a hash of all policies and allocations, for comparison with peers. */
export function charterDigest(view: View<CoreTables>): Hash {
  const sids = [...view.entries('charter')].map(([sid]) => sid)
  return sha256Hex(sids.sort(compareBytes).join('\n'))
}

export function sendCharter(turn: Turn, to: SiteName): void {
  const notes = [...turn.view.entries('charter')]
    .toSorted(([, a], [, b]) => a.order - b.order)
    .map(([, { note }]) => note)
  for (let at = 0; at < notes.length; at += limits.statementsPerMessage) {
    send(turn, to, { kind: 'charter', notes: notes.slice(at, at + limits.statementsPerMessage) })
  }
}

/**
 * [CHARTER-1] Sends a peer the latest policy or allocation that it has issued, which proves a
 * rollback of its database before it can use the number again.
 */
export function presentCharter(turn: Turn, to: SiteName): void {
  let latest: { readonly note: string; readonly e: number; readonly n: number } | undefined
  for (const [, { note }] of turn.view.entries('charter')) {
    const parsed = note.includes(to) ? parseStatement(note) : undefined
    if (!parsed?.ok) continue
    const { statement } = parsed.value
    if (statement.kind === 'federation' || statement.from !== to) continue
    const { e, n } = statement
    if (!latest || (e - latest.e || n - latest.n) > 0) latest = { note, e, n }
  }
  if (latest) send(turn, to, { kind: 'charter', notes: [latest.note] })
}

/** [CHARTER-1] An allocation that arrives before the policy permitting it is resent later. */
export function onCharter(turn: Turn, from: SiteName, message: MessageOf<'charter'>): void {
  for (const note of message.notes) {
    const parsed = parseStatement(note)
    if (!parsed.ok || turn.view.get('charter', parsed.value.sid)) continue
    const { statement } = parsed.value
    if (isLost(turn, note, parsed.value)) {
      const detail =
        `it presented a ${statement.kind} signed by this site that is missing from the local ` +
        'ledger'
      return quarantine(turn, from, detail)
    }
    const council = councilOf(turn.view)
    const isCharter =
      (statement.kind === 'grant' && (!council || honorsGrant(council.motion, statement))) ||
      (statement.kind === 'policy' && statement.about === 'federation')
    const logged = isCharter ? logPublic(turn.view, turn.self.site, note) : undefined
    if (logged && !logged.ok) onStatementRefused(turn, note, logged.refusal)
    if (!logged?.ok) count(turn, 'charter_refused')
    else storeNote(turn, logged.value.sid, note)
  }
}

/**
 * [RECOVER-1] Returns whether this site issued the statement in this epoch but has no record of it.
 */
function isLost({ view, self }: Turn, note: string, { statement, sid }: ParsedStatement): boolean {
  if (statement.kind === 'federation' || statement.from !== self.site) return false
  if (statement.e < openHead(view).epoch) return false
  const known = view.get('ledgerPublics', publicKey(self.site, statement.e, statement.n))
  return known?.sid !== sid && isOwnStatement(view, self.site, note)
}

function storeNote({ view }: Turn, sid: string, note: string): void {
  view.put('charter', sid, { note, order: [...view.entries('charter')].length })
}

/** Sets the federation policy as the founder, or proposes it once there are governors. */
export function onPolicyRequested(turn: Turn, event: EventOf<'policyRequested'>): void {
  const { view } = turn
  const nonMember = [...event.policy.witnesses, ...event.policy.authorities].find(
    (site) => !isMember(view, site),
  )
  if (nonMember !== undefined) {
    return refused(turn, event.request, 'not_member', `${nonMember} is not a member`)
  }
  const retired = [...event.policy.witnesses, ...event.policy.authorities].find((site) =>
    isRetired(view, site),
  )
  if (retired !== undefined) {
    return refused(turn, event.request, 'not_member', `${retired} is retired`)
  }
  if (councilOf(view)) {
    const result = propose(turn, { verb: 'propose', change: event.policy, recover: false })
    if (!result.ok) return answer(turn, event.request, { kind: 'refused', ...result.refusal })
    return answer(turn, event.request, { kind: 'done', detail: result.value.note })
  }
  const { founder } = openHead(view)
  if (founder !== turn.self.site) {
    return refused(turn, event.request, 'wrong_state', onlyGovernorsText([founder]))
  }
  const version = (view.get('ledgerPolicy', 'federation')?.version ?? 0) + 1
  issue(turn, event.request, { kind: 'policy', about: 'federation', version, ...event.policy })
}

/** Grants an allocation to a member at the request of an authority's operator. */
export function onGrantRequested(turn: Turn, event: EventOf<'grantRequested'>): void {
  if (!isMember(turn.view, event.grant.grantee)) {
    const detail = `${event.grant.grantee} is not a member; run 'gridnode sites peers'`
    return refused(turn, event.request, 'not_member', detail)
  }
  if (isRetired(turn.view, event.grant.grantee)) {
    return refused(turn, event.request, 'not_member', `${event.grant.grantee} is retired`)
  }
  if (!policyOf(turn.view).authorities.includes(turn.self.site)) {
    const why = `${turn.self.site} is not authorized to grant allocations`
    return refused(turn, event.request, 'wrong_state', why)
  }
  issue(turn, event.request, { kind: 'grant', ...event.grant })
}

/** Issues the statements that follow from the latest decision. */
export function followDecisions(turn: Turn): void {
  if (councilOf(turn.view)) closeExpelled(turn)
}

function issue(
  turn: Turn,
  request: string,
  fields:
    | ({ readonly kind: 'policy' } & FederationPolicy)
    | ({ readonly kind: 'grant' } & GrantFields),
): void {
  const { view, self } = turn
  const notReady = whyNoPublicStatements(turn)
  if (notReady) return refused(turn, request, notReady.reason, notReadyMessages[notReady.reason])
  const issued = issueStatement(view, self.signer, {
    ...fields,
    to: everybody,
    at: signingTime(turn),
  })
  if (!issued.ok) {
    const detail = 'detail' in issued.refusal ? issued.refusal.detail : issued.refusal.reason
    return refused(turn, request, issued.refusal.reason, detail)
  }
  publish(turn, issued.value)
  answer(turn, request, { kind: 'done', detail: issued.value.sid })
}

function publish(turn: Turn, { sid, note }: Pick<ParsedStatement, 'sid' | 'note'>): void {
  const { view } = turn
  storeNote(turn, sid, note)
  // Neighbors receive any other missing statements after the next summary [CHARTER-1].
  for (const [peer] of view.entries('links')) {
    send(turn, peer as SiteName, { kind: 'charter', notes: [note] })
  }
}

function refused(turn: Turn, request: string, code: string, detail: string): void {
  answer(turn, request, { kind: 'refused', code, detail })
}

// Spreads the federation's policy and the allocations that its authorities grant. Peers compare one
// hash of all these statements, and send what the other lacks.

import { sha256Hex } from '../../base/crypto.ts'
import { compareBytes, type Hash, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { isMember, isOwnStatement, issueStatement, logPublic } from '../../rules/ledger/ledger.ts'
import {
  everybody,
  parseStatement,
  type FederationPolicy,
  type GrantFields,
  type ParsedStatement,
} from '../../rules/ledger/statement.ts'
import { openHead, publicKey } from '../../rules/ledger/tables.ts'
import { isRetired } from '../ledger/credit-limits.ts'
import { onStatementRefused } from '../ledger/evidence-search.ts'
import { quarantine } from '../links/quarantine.ts'
import { whyNoPublicStatements, type NotReady } from '../links/readiness.ts'
import type { EventOf } from '../model/events.ts'
import type { MessageOf } from '../model/messages.ts'
import type { CoreTables } from '../model/tables.ts'
import { answer, count, send, type Turn } from '../model/turn.ts'

/** One hash over all policies and allocations, for peers to compare. */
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

/** [CHARTER-1] An allocation may arrive before the policy that allows it. Then it arrives again. */
export function onCharter(turn: Turn, from: SiteName, message: MessageOf<'charter'>): void {
  for (const note of message.notes) {
    const parsed = parseStatement(note)
    if (!parsed.ok || turn.view.get('charter', parsed.value.sid)) continue
    const { statement } = parsed.value
    if (isLost(turn, note, parsed.value)) {
      const detail = `it has shown a ${statement.kind} of ours that our ledger lacks`
      return quarantine(turn, from, detail)
    }
    const isCharter =
      statement.kind === 'grant' ||
      (statement.kind === 'policy' && statement.about === 'federation')
    const logged = isCharter ? logPublic(turn.view, turn.self.site, note) : undefined
    if (logged && !logged.ok) onStatementRefused(turn, note, logged.refusal)
    if (!logged?.ok) count(turn, 'charter_refused')
    else keep(turn, logged.value.sid, note)
  }
}

/** [RECOVER-1] Whether it is a statement of ours, of this epoch, that our log lacks. */
function isLost({ view, self }: Turn, note: string, { statement, sid }: ParsedStatement): boolean {
  if (statement.kind === 'federation' || statement.from !== self.site) return false
  if (statement.e < openHead(view).epoch) return false
  const known = view.get('ledgerPublics', publicKey(self.site, statement.e, statement.n))
  return known?.sid !== sid && isOwnStatement(view, self.site, note)
}

function keep({ view }: Turn, sid: string, note: string): void {
  view.put('charter', sid, { note, order: [...view.entries('charter')].length })
}

/** The founder's operator sets the terms of the federation. */
export function onPolicyRequested(turn: Turn, event: EventOf<'policyRequested'>): void {
  const { view } = turn
  const unauthenticated = [...event.policy.witnesses, ...event.policy.authorities].find(
    (site) => !isMember(view, site),
  )
  if (unauthenticated !== undefined) {
    return refused(turn, event.request, 'not_member', `${unauthenticated} is not a member`)
  }
  const retired = [...event.policy.witnesses, ...event.policy.authorities].find((site) =>
    isRetired(view, site),
  )
  if (retired !== undefined) {
    return refused(turn, event.request, 'not_member', `${retired} is retired`)
  }
  const version = (view.get('ledgerPolicy', 'federation')?.version ?? 0) + 1
  issue(turn, event.request, { kind: 'policy', about: 'federation', version, ...event.policy })
}

/** The operator of an authority grants a member an allocation. */
export function onGrantRequested(turn: Turn, event: EventOf<'grantRequested'>): void {
  if (!isMember(turn.view, event.grant.grantee)) {
    const detail = `${event.grant.grantee} is not a member; see gridnode peers`
    return refused(turn, event.request, 'not_member', detail)
  }
  if (isRetired(turn.view, event.grant.grantee)) {
    return refused(turn, event.request, 'not_member', `${event.grant.grantee} is retired`)
  }
  issue(turn, event.request, { kind: 'grant', ...event.grant })
}

function issue(
  turn: Turn,
  request: string,
  said:
    | ({ readonly kind: 'policy' } & FederationPolicy)
    | ({ readonly kind: 'grant' } & GrantFields),
): void {
  const { view, self, now } = turn
  const silent = whyNoPublicStatements(turn)
  if (silent) return refused(turn, request, silent.reason, silentWords[silent.reason])
  const issued = issueStatement(view, self.signer, { ...said, to: everybody, at: now })
  if (!issued.ok) {
    const detail = 'detail' in issued.refusal ? issued.refusal.detail : issued.refusal.reason
    return refused(turn, request, issued.refusal.reason, detail)
  }
  keep(turn, issued.value.sid, issued.value.note)
  // What else a neighbour lacks it gets with the next summary [CHARTER-1].
  const notes = [issued.value.note]
  for (const [peer] of view.entries('links')) {
    send(turn, peer as SiteName, { kind: 'charter', notes })
  }
  answer(turn, request, { kind: 'done', detail: issued.value.sid })
}

const silentWords: Readonly<Record<NotReady['reason'], string>> = {
  quarantine: 'this site is in quarantine: gridnode ledger recover',
  not_heard: 'no peer has yet shown how much it holds of our ledger: try again in half a minute',
}

function refused(turn: Turn, request: string, code: string, detail: string): void {
  answer(turn, request, { kind: 'refused', code, detail })
}

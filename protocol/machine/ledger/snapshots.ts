// Issues snapshots of the ledger [LEDGER-15]. A ledger that is entirely in memory is hashed within
// the step. Otherwise the daemon writes the text in the background, and the ledger pauses, because
// a snapshot must cover every entry before its own [DAY-3].

import { compareBytes, type Hash, type SiteName } from '../../base/ids.ts'
import { issueStatement } from '../../rules/ledger/ledger.ts'
import { archivedLedgerTables, ledgerText, stateOf } from '../../rules/ledger/snapshot.ts'
import { everybody } from '../../rules/ledger/statement.ts'
import { openHead } from '../../rules/ledger/tables.ts'
import { whyNoPublicStatements } from '../links/readiness.ts'
import type { MachineResponse } from '../model/effects.ts'
import type { EventOf } from '../model/events.ts'
import { snapshotKey } from '../model/log-records.ts'
import { signingTime } from '../model/time-doubt.ts'
import { answer, change, count, setTimer, type Turn } from '../model/turn.ts'
import { scheduleReconcile } from './quiet.ts'
import { repeatDecisions } from './record-decisions.ts'

const snapshotsRetained = 24
/** A public statement that is logged during the pause invalidates the text. */
const attemptsMax = 3

export function onSnapshotRequested(turn: Turn, { request }: EventOf<'snapshotRequested'>): void {
  takeSnapshot(turn, [request])
}

/** Responds to `requests` when the snapshot is issued or has failed. */
export function takeSnapshot(turn: Turn, requests: readonly string[]): void {
  const { view } = turn
  const pending = view.get('pendingSnapshot', 'own')
  if (pending) {
    const all = [...pending.requests, ...requests]
    return view.put('pendingSnapshot', 'own', { ...pending, requests: all })
  }
  if (whyNoPublicStatements(turn)) return respond(turn, requests, notHeard)
  const { size } = openHead(view).frontier
  if (archivedLedgerTables.some((table) => view.get('archivedTables', table))) {
    // Without a peer's counter, this site issues no statement to it and starts no work with it.
    const heard = Array.from(view.entries('heardPeers')).sort(([a], [b]) => compareBytes(a, b))
    for (const [peer] of heard) view.remove('heardPeers', peer)
    view.put('pendingSnapshot', 'own', { size, attempts: 1, requests, heard })
    return void turn.effects.push({ kind: 'writeSnapshot', size })
  }
  const text = ledgerText(view)
  const response = issueSnapshot(turn, stateOf(text.slice(0, -1).split('\n')))
  if (response.kind === 'snapshot') turn.effects.push({ kind: 'storeSnapshot', size, text })
  respond(turn, requests, response)
}

/** Returns the peers whose deferred statements are due, or undefined unless the pause has ended. */
export function finishSnapshot(
  turn: Turn,
  { state, detail }: EventOf<'snapshotWritten'>,
): SiteName[] | undefined {
  const { view, now } = turn
  const pending = view.get('pendingSnapshot', 'own')
  if (!pending) return undefined
  const { size } = openHead(view).frontier
  if (size !== pending.size && pending.attempts < attemptsMax) {
    view.put('pendingSnapshot', 'own', { ...pending, size, attempts: pending.attempts + 1 })
    return void turn.effects.push({ kind: 'writeSnapshot', size })
  }
  const response =
    size !== pending.size
      ? refusal('changed', `the ledger changed during each of ${attemptsMax} attempts; try again`)
      : state === undefined
        ? refusal('not_written', `cannot write the snapshot: ${detail}`)
        : whyNoPublicStatements(turn)
          ? notHeard
          : issueSnapshot(turn, state)
  respond(turn, pending.requests, response)
  view.remove('pendingSnapshot', 'own')
  for (const [peer, heard] of pending.heard) view.put('heardPeers', peer, heard)
  for (const peer of Array.from(view.entries('links'), ([name]) => name).sort(compareBytes)) {
    change(turn, 'links', peer, { sinceEpochMs: now })
    turn.toDeliver.add(peer as SiteName)
    scheduleReconcile(turn, peer as SiteName)
  }
  setTimer(turn, 'ledger/own', now)
  return pending.heard.map(([peer]) => peer as SiteName)
}

/** `state` is that of the ledger just before this statement. */
function issueSnapshot(turn: Turn, state: Hash): MachineResponse {
  const { view, self, now, doubt } = turn
  const { size } = openHead(view).frontier
  const input = {
    kind: 'snapshot',
    to: everybody,
    at: signingTime({ now, doubt }),
    size,
    state,
  } as const
  const issued = issueStatement(view, self.signer, input)
  if (!issued.ok) return refusal(issued.refusal.reason, `refused: ${issued.refusal.reason}`)
  const { sid, index } = issued.value
  view.put('snapshots', snapshotKey(size), { sid, index, state, epochMs: now })
  const keys = [...view.entries('snapshots')].map(([key]) => key).sort(compareBytes)
  for (const key of keys.slice(0, -snapshotsRetained)) view.remove('snapshots', key)
  repeatDecisions(turn)
  return { kind: 'snapshot', sid, size, state }
}

function respond(turn: Turn, requests: readonly string[], response: MachineResponse): void {
  for (const request of requests) answer(turn, request, response)
  if (requests.length === 0 && response.kind === 'refused') {
    count(turn, `snapshot_refused_${response.code}`)
  }
}

const notHeard = refusal(
  'not_heard',
  'cannot issue statements yet: no contact with another site since the daemon started',
)

function refusal(code: string, detail: string): MachineResponse {
  return { kind: 'refused', code, detail }
}

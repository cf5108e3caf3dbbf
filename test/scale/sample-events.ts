// Creates an event of every kind, about a job that has a tranche at its host. The events that
// carry messages, and `woken`, are missing: the life cycle in events.test.ts causes them.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import { rangesValues } from '../../protocol/base/ranges.ts'
import type { Event, EventKind } from '../../protocol/machine/model/events.ts'
import type { HostTranche } from '../../protocol/machine/model/host-records.ts'
import { jobActions } from '../../protocol/rules/jobs/request.ts'
import { sampleReport } from '../fixtures/copy-back-report.ts'
import * as pair from '../protocol/machine/pair.ts'
import { jobWith } from '../sim/actors/users.ts'

interface Subject {
  readonly at: number
  readonly peer: pair.Site
  readonly job: string
  readonly tranche: HostTranche
  /** A call for bids. */
  readonly call: string
}

type Sampled = Exclude<EventKind, 'woken' | 'messageReceived' | 'messageDelivered'>

/** Returns the events by name. A new kind of event does not compile until it has a sample. */
export function sampleEvents({ at, peer, job, tranche, call }: Subject): Map<string, Event> {
  const [site, hash, later] = [peer.name, sha256Hex('sample'), at + 86_400_000]
  const next = jobWith({ nonce: 'f'.repeat(32) })
  const { document } = next
  const { user, key } = document
  const { id, contract, tasks } = tranche
  const [task] = rangesValues(tasks)
  const [included, inputs] = [
    { leaf: '', proof: '' },
    { tree: hash, bytes: 1 },
  ]
  const status = { kind: 'running', startedEpochMs: at }
  const common = {
    at,
    request: 'r',
    detail: 'failed',
    job,
    task,
    tranche: id,
    contract,
    site,
    user,
  }
  const fields: Record<Sampled, object> = {
    started: { addresses: [] },
    configured: {},
    clockAdvanced: { byMs: 1 },
    drainRequested: { drain: true, reason: '' },
    guestsEndRequested: { tranches: [id], reason: '' },
    peerCameUp: {},
    peerWentDown: {},
    peerNotReached: {},
    offerReceived: { kept: pair.view(peer).get('offers', site) },
    callReceived: { from: site, note: call },
    calendarRead: { queues: [] },
    requestTested: {
      test: { key: 'k', home: site, startedEpochMs: at },
      verdict: { kind: 'accepted' },
      commands: 1,
    },
    capacityObserved: { capacity: pair.capacity() },
    noticeDelivered: { key: job, epochMs: at, taken: true },
    bidderAnswered: { question: 'q', answer: { kind: 'price' } },
    jobSubmitted: { job: next },
    quoteRequested: { document },
    estimateRequested: { document },
    keyProven: { key, proven: { user, account: 1_000, how: 'login', about: '' } },
    tokenAdded: { key: hash, token: { user, name: 'ci', scope: 'all', untilEpochMs: later } },
    tokenBudgetChanged: { key: hash, budget: 1n },
    keysVouched: { vouches: [] },
    keyRemoved: { key },
    projectReceived: { project: 'climate', heard: { people: [] } },
    allowanceSet: {
      wanted: {
        payer: 'project',
        name: 'physics',
        members: [user],
        allowance: {
          gets: 1n,
          period: 'total',
          beyond: 'stop',
          over: 0n,
          term: { start: '2025-01-01', end: '2030-12-31', fromEpochMs: at, untilEpochMs: later },
        },
      },
    },
    allowanceRemoved: { payer: 'project', name: 'physics' },
    groupsClaimed: { source: 'issuer groups', groups: ['physics'] },
    acted: { who: 'root', what: 'drain' },
    userRemoved: {},
    userErased: { pseudonym: 'erased' },
    cancelRequested: {},
    resultsFetched: {},
    copyBackReported: { report: sampleReport },
    taskNumbersRequested: { count: 3 },
    nativeObserved: { rows: [], isIncomplete: false },
    nativeUpdated: { update: { waits: 'no site bids' } },
    verbRequested: { asked: { verb: 'alter', job, nonce: 'n', priority: 1 } },
    inviteRequested: { secretHash: hash, expiresEpochMs: later },
    inviteRevoked: { secretHash: hash },
    policyRequested: { policy: { witnesses: [site], quorum: 1, authorities: [site] } },
    grantRequested: {
      grant: { grantee: site, name: 'climate', amount: 1n, starts: at, until: later },
    },
    sliceRequested: { project: 'climate', grantee: site, wanted: 1n },
    usageReported: { home: site, usage: { allocations: [], months: [] } },
    headDenied: { from: site, size: 1 },
    headShown: { size: 1, note: '' },
    payerReplayed: { hold: hash, holds: true },
    entriesRead: { search: { proof: 'overcharge', note: '' }, notes: [''] },
    snapshotRequested: {},
    snapshotWritten: { state: hash },
    pruneRequested: { below: 256, snapshot: 256, sites: [site] },
    entriesDropped: { below: 0 },
    placeTaken: { first: included, second: included },
    joinRequested: { encoded: '' },
    creditRequested: { limit: 10n ** 13n },
    operatorRequested: { asked: { verb: 'topup', payer: 'user', name: user, amount: 1n } },
    trancheStagingProgressed: { staged: { unpacking: 1 } },
    accountCleaned: { account: 'gridjob1', assignedEpochMs: at },
    trancheStaged: {},
    trancheStagingFailed: { permanent: true },
    trancheSourcesFailed: { failures: [{ detail: 'failed' }] },
    trancheSubmitted: { localId: '1' },
    trancheSubmitRefused: {},
    trancheSubmitFailed: {},
    machineLocated: { address: '127.0.0.1' },
    commandDone: { n: 1, words: '' },
    commandFailed: { n: 1 },
    tasksObserved: { tasks: [{ tranche: id, task, status }] },
    taskCollected: { tree: hash, treeBytes: 1, missing: [] },
    taskCollectFailed: {},
    trancheRemoved: {},
    inputsMerged: { generation: 1, tasks, inputs, past: [], from: [] },
    inputsMergeFailed: { generation: 1, tasks, permanent: true },
    filesSupplied: { source: id, tree: hash, positions: [0, 9] },
    resultTaken: {},
    resultFailed: {},
  }
  const named = [
    ...Object.entries(fields).map(([kind, own]) => [kind, { ...own, kind }] as const),
    ...jobActions.map(
      (verb) => [verb, { kind: 'verbRequested', asked: { verb, job, nonce: 'n' } }] as const,
    ),
  ]
  return new Map(named.map(([name, own]) => [name, { ...common, ...own } as Event]))
}

// Dispatches the effects of the state machine to the components that perform them. Slow effects run
// in lanes under a key that names their subject, so an effect requested twice runs once. Its result
// returns to the loop as an event.

import { unreachable } from '../protocol/base/assert.ts'
import type { Hash } from '../protocol/base/ids.ts'
import { rangesSize, rangesValues } from '../protocol/base/ranges.ts'
import type { Effect } from '../protocol/machine/model/effects.ts'
import { encodeMessage } from '../protocol/machine/model/messages.ts'
import { hostLossText } from '../protocol/rules/market/lost-work.ts'
import {
  fetchResult,
  newResultBytes,
  releaseInputs,
  resultsOwner,
  type HomeParts,
} from './home/home-work.ts'
import { mergeInputs } from './home/inherit-inputs.ts'
import type { Bidder } from './host/capacity/bidder.ts'
import { testRequest } from './host/capacity/test-request.ts'
import { collectTask } from './host/collect/collect-task.ts'
import type { Removals } from './host/collect/removals.ts'
import { removeTranche } from './host/collect/remove-tranche.ts'
import { openGate } from './host/launch/open-gate.ts'
import { submitTranche } from './host/launch/submit-tranche.ts'
import type { PeerFiles } from './host/rentals/peer-files.ts'
import { readCalendar } from './host/rentals/read-calendar.ts'
import { stageTranche } from './host/stage/stage-tranche.ts'
import { checkDiskAfter } from './host/stage/staging-failure.ts'
import { workOf, type HostParts } from './host/tranche-work.ts'
import { cancelTranche, controlTranche } from './host/watch/control-tranche.ts'
import { receiptMessages } from './ledger/create-receipts.ts'
import { deniedHead, headMessage } from './ledger/head-message.ts'
import type { LiveLog } from './ledger/live-log.ts'
import { dropEntries } from './ledger/prune.ts'
import { readEntries, readPlaces, searchName } from './ledger/read-entries.ts'
import type { PayerReplays } from './ledger/replay-payer.ts'
import { historyMessage } from './ledger/send-history.ts'
import { performSnapshot } from './ledger/write-snapshot.ts'
import type { Lanes } from './loop/lanes.ts'
import { get } from './loop/tables.ts'
import type { Watchers } from './loop/watchers.ts'
import type { Network } from './net/interface.ts'
import type { Store } from './store/level.ts'
import type { SnapshotFiles } from './store/snapshot-files.ts'
import { withinShare } from './views/site/spool-share.ts'

export interface PerformParts {
  readonly host: HostParts
  readonly home: HomeParts
  readonly network: Network
  readonly watchers: Watchers
  /** Lanes for transfers and files, for scheduler commands, and for other background work. */
  readonly staging: Lanes
  readonly scheduling: Lanes
  readonly clearing: Lanes
  /** [DATA-5] Lanes for transfers to and from URLs, which must not delay other jobs. */
  readonly remote: Lanes
  /** Lanes for collecting results, so that hundreds of them do not delay the next tranche. */
  readonly collecting: Lanes
  /** Lanes for storing results that arrived with their report. */
  readonly attached: Lanes
  /** Lanes for gates, lists of rented machines and the calendar, for which tasks or calls wait. */
  readonly renting: Lanes
  /** Lanes for tests of requests, for which calls wait. */
  readonly testing: Lanes
  readonly removals: Removals
  readonly peerFiles: PeerFiles
  readonly log: LiveLog
  readonly snapshots: SnapshotFiles
  readonly ledger: Pick<Store, 'get' | 'range' | 'commit'>
  readonly payers: PayerReplays
  readonly bidder: Bidder
  connectMembers(): void
  sendNotifications(): void
  /** Raises the high-water mark to the latest head, before anything else is sent. */
  raiseMark(): void
  /** Requests a poll, because the scheduler's state has changed. */
  pollSoon(): void
  /** Requests a poll that may wait, so that a stream of jobs does not cause one each. */
  pollAfterSubmission(): void
}

export function perform(parts: PerformParts, effect: Effect): void {
  const { host, home, staging, scheduling, clearing, remote } = parts
  switch (effect.kind) {
    case 'send':
      // The state machine resends lost messages; the network counts them.
      return host.outbox.send(effect.to, effect.message)
    case 'sendHead': {
      const { to, known, also, roots } = effect
      return clearing.run(`head ${to}`, async () => {
        const denied = await deniedHead(parts.log, roots)
        if (denied !== undefined) {
          return host.loop.push({ kind: 'headDenied', from: to, size: denied })
        }
        parts.network.send(to, encodeMessage(await headMessage(parts.log, { known, also })))
      })
    }
    case 'showHeads': {
      const { to } = effect
      return clearing.run('heads', async () => {
        const signed = await parts.log.checkpoint()
        host.loop.push({
          kind: 'headShown',
          size: signed.head.frontier.size,
          note: signed.note,
        })
        for (const { site, known } of to) {
          const message = await headMessage(parts.log, { known, also: 0 }, signed)
          parts.network.send(site, encodeMessage(message))
        }
      })
    }
    case 'proveHold': {
      const { to, hold, index, note } = effect
      return clearing.run(`prove ${hold}`, async () => {
        const proof = await parts.log.receipt(index, note)
        if (proof === undefined) return
        parts.network.send(to, encodeMessage({ kind: 'hold_proof', hold, proof }))
      })
    }
    case 'giveReceipts': {
      const { to, numbers } = effect
      return clearing.run(`receipts ${to} ${numbers[0]?.n ?? 0}`, async () => {
        for await (const message of receiptMessages(parts.log, { to, numbers })) {
          parts.network.send(to, encodeMessage(message))
        }
      })
    }
    case 'storeSnapshot': {
      const { size, text } = effect
      return clearing.run(`snapshot ${size}`, () => parts.snapshots.write(size, text))
    }
    case 'writeSnapshot':
      return clearing.run(`snapshot ${effect.size}`, (signal) =>
        performSnapshot(
          { ...host, store: parts.ledger, snapshots: parts.snapshots },
          effect.size,
          signal,
        ),
      )
    case 'dropEntries': {
      const { below } = effect
      return clearing.run('drop entries', async () => {
        await dropEntries(parts.ledger, below)
        host.loop.push({ kind: 'entriesDropped', below })
      })
    }
    case 'replayPayer': {
      const { home: payer, hold, size, root, epoch, closedBy, spending } = effect
      return staging.run(
        `replay ${hold}`,
        async (signal) => {
          const head = { size, root, epoch, closedBy, spending }
          const { holds, detail, isFinal } = await parts.payers.upTo(payer, head, signal)
          if (!holds) host.logger.warn('rejected a credit hold on an allocation', { hold, detail })
          host.loop.push({ kind: 'payerReplayed', hold, holds, detail, isFinal })
        },
        payer,
      )
    }
    case 'readEntries':
      return clearing.run(searchName(effect), async () => {
        const read = await readEntries(parts.ledger, effect)
        if (read) host.loop.push(read)
      })
    case 'sendHistory': {
      const { to } = effect
      return clearing.run(`history ${to}`, async () => {
        const message = await historyMessage(parts.ledger, host.loop.tables, effect)
        parts.network.send(to, encodeMessage(message))
      })
    }
    case 'raiseMark':
      return parts.raiseMark()
    case 'alarm':
      return host.logger.error(effect.detail)
    case 'logLostWork':
      return host.logger.warn(
        `discarded guest work of job ${effect.lost.job}: ${hostLossText(effect.lost)}`,
      )
    case 'logArchiving':
      return host.logger.info('archiving finished jobs', { left: effect.left })
    case 'readPlaces': {
      const { site, places } = effect
      return clearing.run(`places ${places.join()}`, async () => {
        const taken = await readPlaces(parts.ledger, site, places)
        for (const one of taken) host.loop.push(one)
      })
    }
    case 'publishOffer':
      return parts.network.publish('offers', effect.note, { isFlooded: effect.isFlooded })
    case 'publishCall':
      return parts.network.publish('announcements', effect.note)
    case 'connectMembers':
      return parts.connectMembers()
    case 'reach':
      return parts.network.reach(effect.site)
    case 'askBidder':
      return parts.bidder.ask(effect.question, effect.about)
    case 'stageTranche': {
      const { tranche } = effect
      const known = () => get(host.loop.tables, 'hostTranches', tranche)
      const home = known()?.home ?? ''
      const name = `stage ${tranche}`
      const defer = (): void => {
        // [DATA-15] A transfer may wait an hour for the quota of its user.
        const user = workOf(host, tranche)?.document.user
        remote.run(name, (signal) => stageTranche(host, tranche, signal), home, user)
      }
      return parts.removals.admit(home, tranche, () => {
        // The tranche may have ended while it waited.
        if (known()?.phase !== 'staging') return
        staging.run(name, (signal) => stageTranche(host, tranche, signal, defer), home)
      })
    }
    case 'submitTranche': {
      const { tranche } = effect
      return scheduling.run(`submit ${tranche}`, async (signal) => {
        await submitTranche(host, tranche, signal)
        parts.pollAfterSubmission()
      })
    }
    case 'openGate': {
      const { tranche } = effect
      return parts.renting.run(`gate ${tranche}`, (signal) => openGate(host, tranche, signal))
    }
    case 'cancelTranche': {
      const { tranche, tasks } = effect
      return scheduling.run(`cancel ${tasks ? 'some of ' : ''}${tranche}`, async (signal) => {
        await cancelTranche(host, { tranche, tasks }, signal)
        parts.pollSoon()
      })
    }
    case 'controlTranche': {
      const { tranche, n } = effect
      return scheduling.run(`control ${tranche} ${n}`, async (signal) => {
        await controlTranche(host, tranche, n, signal)
        parts.pollSoon()
      })
    }
    case 'readCalendar':
      return parts.renting.run('calendar', (signal) => readCalendar(host, signal))
    case 'testRequest': {
      const { key, home: caller, startedEpochMs } = effect.test
      const name = `test ${key} ${startedEpochMs}`
      return parts.testing.run(name, (signal) => testRequest(host, effect, signal), caller)
    }
    case 'syncPeers': {
      const { contract } = effect
      return parts.renting.run(`peers ${contract}`, () => parts.peerFiles.sync(contract))
    }
    case 'collectTask': {
      const { tranche, task } = effect
      const name = `collect ${tranche}/${task}`
      const collect = (signal: AbortSignal): Promise<void> =>
        checkDiskAfter(host, effect).then(() => collectTask(host, tranche, task, signal))
      const work = workOf(host, tranche)
      if (!work?.document.data?.out_to) return parts.collecting.run(name, collect)
      // Uploads count as another peer, so that they and the home's downloads do not block each other.
      return remote.run(name, collect, `uploads ${work.tranche.home}`, work.document.user)
    }
    case 'removeTranche': {
      const { tranche } = effect
      const { home = '', tasks = [] } = get(host.loop.tables, 'hostTranches', tranche) ?? {}
      return parts.removals.run({ id: tranche, home, tasks: rangesSize(tasks) }, async () => {
        // Staging or collection still in progress would leave its files behind permanently.
        for (const lanes of [staging, parts.collecting, remote]) {
          await lanes.end(`stage ${tranche}`)
          for (const task of rangesValues(tasks)) await lanes.end(`collect ${tranche}/${task}`)
        }
        await removeTranche(host, tranche)
      })
    }
    case 'collectResult': {
      // The key includes the tranche: after a lapse, another host's result may be due while the
      // transfer from the first host still hangs.
      const name = `take ${effect.job}/${effect.task} ${effect.tranche}`
      const fetch = (): void =>
        staging.run(name, (signal) => collectResult(home, effect, signal), effect.host)
      if (!home.inbox.has(effect.host, effect.tree as Hash)) return fetch()
      return parts.attached.run(name, (signal) => collectResult(home, effect, signal, fetch))
    }
    case 'mergeInputs':
      return staging.run(`inputs ${effect.job}`, (signal) => mergeInputs(home, effect, signal))
    case 'releaseInputs': {
      const { job } = effect
      return clearing.run(`inputs ${job}`, () => releaseInputs(home, job))
    }
    case 'releaseResults':
      return clearing.run(`results ${effect.job}`, () =>
        home.store.release(resultsOwner(effect.job), { discard: true }),
      )
    case 'deliverNotices':
      return parts.sendNotifications()
    case 'answer':
      return parts.watchers.respond(effect.request, effect.answer)
    case 'jobChanged':
      return parts.watchers.changed(effect.job)
    default:
      return unreachable(effect)
  }
}

/** [SHARE-2] The results of a local task are in the spool already, so waiting would free nothing. */
async function collectResult(...args: Parameters<typeof fetchResult>): Promise<void> {
  const [{ site, loop, store }, { job, task, tranche, host }] = args
  if (host === site) return fetchResult(...args)
  const bytes = await newResultBytes(...args)
  const spool = { ...store.usage(), bytes: store.retainedBytes() }
  const detail = await withinShare(loop.tables, spool, { job, bytes }, () => fetchResult(...args))
  if (detail) loop.push({ kind: 'resultFailed', job, task, tranche, here: true, detail })
}

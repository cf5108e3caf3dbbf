// The process of a simulated site: the production loop, with ports of the simulated world.

import { createLoop, type LoopEvent } from '../../../node/loop/loop.ts'
import { openOverview } from '../../../node/views/jobs/overview.ts'
import { parseCheckpoint } from '../../../protocol/base/checkpoint.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { parseNote } from '../../../protocol/base/note.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { judgeGossip } from '../../../protocol/machine/federation/gossip.ts'
import { isCutOff } from '../../../protocol/machine/ledger/credit-limits.ts'
import { notBeforeExport } from '../../../protocol/machine/ledger/export-moment.ts'
import { historyFor } from '../../../protocol/machine/ledger/history.ts'
import { isNear } from '../../../protocol/machine/links/reach.ts'
import type { Effect } from '../../../protocol/machine/model/effects.ts'
import { encodeMessage, type Message } from '../../../protocol/machine/model/messages.ts'
import type { CoreTables, Self } from '../../../protocol/machine/model/tables.ts'
import { hostLossText } from '../../../protocol/rules/market/lost-work.ts'
import { checkAdoptionWrites } from '../checks/adoption.ts'
import { checkWrites } from '../checks/lives.ts'
import { readNow } from '../checks/read-now.ts'
import type { Endpoint } from '../network.ts'
import { summaryOf } from '../transcript.ts'
import { performKept } from './archive.ts'
import { askBidder, performWork, readCalendar, testRequest } from './effects.ts'
import { crash, longOutage, pass, selfOf, timeAt, type Machine, type Process } from './machine.ts'
import { locateMachines } from './peers.ts'
import { raiseMark, repairIfNeeded } from './restoring.ts'
import {
  deniedIn,
  entriesRead,
  headShown,
  placesTaken,
  proofShown,
  receiptsShown,
  replayed,
} from './show-head.ts'
import { siteClockOf } from './system-clock.ts'
import { startWatch } from './watch.ts'

/** The operator may have replaced a damaged disk with a backup. */
const startAgainMs = 5_000

export function startMachine(machine: Machine): void {
  const { world, identity, disk, federation } = machine
  if (machine.process || !federation || machine.isGone) return
  const damage = disk.damage()
  if (damage !== undefined) {
    world.log(machine, `does not start: ${damage}`)
    return void world.time.after(startAgainMs, () => startMachine(machine))
  }
  repairIfNeeded(machine)
  const { time, network } = world
  const tables = disk.load()
  const overview = openOverview(tables, identity.site)
  let bug: Error | undefined
  const clock = siteClockOf(machine, tables, (change) => {
    world.log(machine, `its time is ${change}`)
    if (change !== 'set_back') return process.loop.push({ kind: 'woken' })
    crash(machine, longOutage)
    startMachine(machine)
  })
  const { site, epoch, statement } = machine.identity.signer
  const lastExport = {
    exportedEpochMs: machine.exportedEpochMs,
    now: clock?.now() ?? timeAt(machine),
  }
  machine.identity = {
    ...machine.identity,
    signer: notBeforeExport({ site, epoch, statement }, lastExport),
  }
  const self = selfOf(machine, federation)
  const process: Process = {
    clock,
    alive: true,
    busy: new Set(),
    startedMs: time.now(),
    look: () => undefined,
    overview,
    loop: createLoop(self, tables, {
      writing: (writes) => overview.writing(writes),
      now: () => timeAt(machine),
      doubt: () => clock?.doubt(),
      after: (milliseconds, fn) =>
        time.after(milliseconds, () => {
          if (process.alive) fn()
        }),
      commit(writes, done) {
        if (!process.alive || pass(machine, process, 'commit')) return
        checkWrites(machine, writes)
        checkAdoptionWrites(machine, writes)
        world.writing?.(machine, writes)
        disk.commit(writes, (failure) => {
          if (!process.alive) return
          world.committed(machine)
          if (pass(machine, process, 'committed')) return
          done(failure)
        })
      },
      perform(effect) {
        const named = nameOf(effect)
        if (!process.alive || pass(machine, process, `before ${named}`)) return
        for (const done of machine.lie?.(effect) ?? [effect]) perform(machine, process, done)
        pass(machine, process, `after ${named}`)
      },
      failed: (failure) => {
        // A step that throws indicates a bug, not a crash to recover from.
        if (bug) throw bug
        crash(machine, failure.message)
      },
      broken: (_, failure) => {
        bug = failure
        throw failure
      },
    }),
    endpoint: endpointOf(machine, self, () => process),
  }
  machine.process = process
  machine.starts.push({
    epochMs: time.now(),
    siteEpochMs: lastExport.now,
    exportedEpochMs: machine.exportedEpochMs,
    entries: machine.mirror.size + disk.records('ledgerEntries').size,
  })
  world.log(machine, 'starts')
  process.look = startWatch(machine, process)
  const { isTakenOver } = machine
  machine.isTakenOver = false
  process.loop.push({
    kind: 'started',
    addresses: identity.addresses,
    ...(isTakenOver && { isForcedTakeover: true }),
  })
  if (process.alive) network.attach(process.endpoint)
  const review = (): void => {
    if (!clock || !process.alive) return
    clock.review()
    time.after(1_000, review)
  }
  review()
}

function nameOf(effect: Effect): string {
  return effect.kind === 'send' ? `send ${effect.message.kind}` : effect.kind
}

function endpointOf(machine: Machine, self: Self, process: () => Process): Endpoint {
  const push = (testEvent: LoopEvent): void => {
    if (process().alive) process().loop.push(testEvent)
  }
  return {
    name: machine.identity.site,
    knows: (name) =>
      process().loop.tables.get('members')?.has(name) === true &&
      !isCutOff(draft<CoreTables>(process().loop.tables), name as SiteName),
    keeps: (name) =>
      isNear({ view: draft<CoreTables>(process().loop.tables), self }, name as SiteName),
    notReached(peer) {
      machine.world.log(machine, `does not reach ${peer}`)
      push({ kind: 'peerNotReached', site: peer as SiteName })
    },
    cameUp(peer) {
      machine.world.log(machine, `sees ${peer} come up`)
      push({ kind: 'peerCameUp', site: peer as SiteName })
    },
    wentDown(peer) {
      machine.world.log(machine, `sees ${peer} go down`)
      push({ kind: 'peerWentDown', site: peer as SiteName })
    },
    received(from, encoded) {
      machine.world.received(encoded)
      push({ kind: 'messageReceived', from: from as SiteName, encoded })
    },
    heard(from, { topic, note }) {
      const nowEpochMs = timeAt(machine)
      const view = draft<CoreTables>(process().loop.tables)
      const heard = { topic, from: from as SiteName, note, nowEpochMs }
      const judged = judgeGossip(view, self, heard)
      if (judged.verdict === 'accept') push(judged.event)
    },
  }
}

function perform(machine: Machine, process: Process, effect: Effect): void {
  const { world, identity } = machine
  switch (effect.kind) {
    case 'send': {
      const encoded = encodeMessage(effect.message, machine.protocol)
      world.sent(machine, effect.to, effect.message)
      world.log(machine, `sends ${effect.to} ${summaryOf(effect.message)}`)
      return world.network.send(identity.site, effect.to, encoded)
    }
    case 'publishOffer': {
      const { note, isFlooded } = effect
      return world.network.publish(identity.site, { topic: 'offers', note, isFlooded })
    }
    case 'publishCall':
      world.log(machine, 'broadcasts a call')
      return world.network.publish(identity.site, { topic: 'announcements', note: effect.note })
    case 'reach':
      return world.network.reach(identity.site, effect.site)
    case 'answer':
      return world.answered(effect.request, effect.answer)
    case 'sendHead':
    case 'showHeads':
    case 'proveHold':
    case 'giveReceipts':
    case 'readEntries':
    case 'readPlaces':
    case 'sendHistory':
    case 'replayPayer':
      return performLog(machine, process, effect)
    case 'raiseMark':
      return raiseMark(machine)
    case 'alarm':
      return world.log(machine, effect.detail)
    case 'logLostWork':
      return world.log(machine, `discards ${hostLossText(effect.lost)}`)
    case 'storeSnapshot':
    case 'writeSnapshot':
    case 'dropEntries':
      return performKept(machine, process, effect)
    case 'askBidder':
      return askBidder(machine, process, effect)
    case 'readCalendar':
      return readCalendar(machine, process)
    case 'testRequest':
      return testRequest(machine, process, effect)
    case 'syncPeers':
      return locateMachines(machine, process, effect.contract)
    case 'connectMembers':
    case 'deliverNotices':
    case 'logArchiving':
    case 'releaseResults':
    case 'jobChanged':
      return undefined
    default:
      return performWork(machine, process, effect)
  }
}

type LogWork = Extract<
  Effect,
  {
    kind:
      | 'sendHead'
      | 'showHeads'
      | 'proveHold'
      | 'replayPayer'
      | 'readEntries'
      | 'readPlaces'
      | 'sendHistory'
      | 'giveReceipts'
  }
>

/** Publishes the log synchronously, because a simulated disk is fast to read. */
function performLog(machine: Machine, process: Process, effect: LogWork): void {
  const { world, identity } = machine
  const reader =
    (of: Machine) =>
    (table: string, key: string): unknown =>
      of.disk.get(table, key)
  const tell = (to: SiteName, message: Message | undefined): void => {
    if (message) world.network.send(identity.site, to, encodeMessage(message, machine.protocol))
  }
  switch (effect.kind) {
    case 'sendHead': {
      const denied = deniedIn(reader(machine), effect)
      return denied === undefined
        ? tell(effect.to, headShown(reader(machine), identity.log, effect))
        : process.loop.push({ kind: 'headDenied', from: effect.to, size: denied })
    }
    case 'showHeads': {
      for (const { site, known } of effect.to) {
        const shown = headShown(reader(machine), identity.log, { known, also: 0 })
        tell(site, shown)
        const note = shown && parseNote(shown.note, { bytesMax: 16_384 })
        const head = note?.ok ? parseCheckpoint(note.value.text) : undefined
        if (!shown || !head?.ok) continue
        process.loop.push({ kind: 'headShown', size: head.value.size, note: shown.note })
      }
      return undefined
    }
    case 'readEntries': {
      const read = entriesRead(reader(machine), effect)
      if (read) process.loop.push(read)
      return undefined
    }
    case 'readPlaces': {
      const keys = machine.disk.records('receiptPlaces').keys()
      const taken = placesTaken(reader(machine), keys, identity.site, effect.places)
      for (const one of taken) process.loop.push(one)
      return undefined
    }
    case 'sendHistory': {
      const reading = historyFor(draft(process.loop.tables), effect)
      return tell(
        effect.to,
        readNow(reading, ({ table, key }) => machine.disk.get(table, key)),
      )
    }
    case 'proveHold':
      return tell(effect.to, proofShown(reader(machine), effect))
    case 'giveReceipts':
      return tell(effect.to, receiptsShown(reader(machine), identity.log, effect))
    case 'replayPayer': {
      const payer = world.machine(effect.home)
      if (!payer) return undefined
      const result = replayed(
        reader(payer),
        effect,
        (site) => machine.disk.has('grantors', site),
        payer.snapshots,
      )
      return process.loop.push({ kind: 'payerReplayed', hold: effect.hold, ...result })
    }
  }
}

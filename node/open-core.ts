// The second phase of startup: starts the scheduler driver, the event loop and the network, and
// then recovers the work that was in progress.

import { join, resolve } from 'node:path'
import type { Write } from '../protocol/base/tables.ts'
import type { Effect } from '../protocol/machine/model/effects.ts'
import { isTicketRequest } from '../protocol/rules/jobs/data/tickets.ts'
import { isMetricsRequest } from '../protocol/rules/jobs/metrics/metrics-request.ts'
import { schedulerAccountFor } from '../protocol/rules/jobs/users/billing-rules.ts'
import { isTaskTokenRequest } from '../protocol/rules/jobs/users/task-token.ts'
import { addressesMax } from '../protocol/rules/ledger/membership.ts'
import { openInbox } from './attachments/inbox.ts'
import { openOutbox } from './attachments/outbox.ts'
import type { CurrentConfig } from './config/current-config.ts'
import { queuesIn } from './config/prices.ts'
import { taskProgramOf } from './config/task-program.ts'
import { openHttpClient } from './data/client.ts'
import type { AddressPolicy } from './data/interface.ts'
import { openGainRecords, type GainRecords } from './home/gain/gain-records.ts'
import { watchNative, type NativeWatch } from './home/native/watch-native.ts'
import { watchPrivacy, type PrivacyWatch } from './home/native/watch-privacy.ts'
import { openProjectSlices } from './home/project-slices.ts'
import { isProjectRequest } from './home/slice-request.ts'
import { taskTokenIssuer } from './home/task-tokens.ts'
import { openTicketService, type TicketService } from './home/ticket-service.ts'
import { KeptTasks } from './host/accounts/kept-tasks.ts'
import { explainDenial, openOwnershipCheck } from './host/accounts/ownership-check.ts'
import { PoolKeeper } from './host/accounts/pool-keeper.ts'
import { withJobAccounts } from './host/accounts/sudo-workspace.ts'
import { openBidder } from './host/capacity/bidder.ts'
import { openSpoolSpace } from './host/capacity/spool-space.ts'
import { relaySocket } from './host/children/relay-socket.ts'
import { openTaskSubmission, type TaskSubmission } from './host/children/task-submission.ts'
import { openRemovals } from './host/collect/removals.ts'
import { openHostData, type HostData } from './host/data/host-data.ts'
import { openTicketClient } from './host/data/ticket-client.ts'
import { openKnownFacts } from './host/facts/known-facts.ts'
import { openWaivers } from './host/lookups/waivers.ts'
import type { ProbedSite } from './host/probe/site-facts.ts'
import { openSiteProbe, type SiteProbe } from './host/probe/site-probe.ts'
import { openPeerFiles } from './host/rentals/peer-files.ts'
import { openSupply } from './host/supply/supply.ts'
import { metricsHandler } from './host/watch/serve-metrics.ts'
import { openTaskAccess, type TaskAccess } from './host/watch/task-access.ts'
import { watchCapacity } from './host/watch/watch-capacity.ts'
import type { LiveLog } from './ledger/live-log.ts'
import { openOwnLog } from './ledger/own-log.ts'
import { openPeerLog } from './ledger/peer-log.ts'
import { openPayerReplays, payerBounds } from './ledger/replay-payer.ts'
import { holdEvents } from './loop/hold-events.ts'
import { openLanes, type Lanes } from './loop/lanes.ts'
import { createLoop, type Loop, type LoopPorts } from './loop/loop.ts'
import { get } from './loop/tables.ts'
import { openWatchers, type Watchers } from './loop/watchers.ts'
import { openMembershipLog } from './monitoring/governance-findings.ts'
import { openTally, type Tally } from './monitoring/tally.ts'
import type { Network } from './net/interface.ts'
import { openNetwork } from './open-network.ts'
import type { Storage, StorageParts } from './open-storage.ts'
import { probeName } from './overflow/setup/self-test/probe.ts'
import { perform, type PerformParts } from './perform.ts'
import { type MeasuredDriver } from './scheduler/measured-driver.ts'
import { membersOf } from './self.ts'
import { isJobRequest, openServing, type Serving } from './serving.ts'
import { keyPath } from './site/identity.ts'
import { openJobsSpace, type JobsSpace } from './staging/jobs-space.ts'
import { resultBytesMax } from './staging/space/default-limits.ts'
import { keepHeadroom } from './staging/space/headroom.ts'
import { openWorkspace } from './staging/workspace.ts'
import { startDriver } from './start-driver.ts'
import { markName, markOf, raiseMarkTo } from './store/high-water-mark.ts'
import { clock } from './system/clock.ts'
import { openCounters, type Counters } from './system/counters.ts'
import { messageOf } from './system/failure.ts'
import { Listeners } from './system/listeners.ts'
import { openMeasurements, type Measurements } from './system/measurements.ts'
import { openPhase, type Opened, type Phase } from './system/opened.ts'
import { portAddresses } from './users/gateway-info.ts'
import { jobsWithNumber } from './views/jobs/archived-jobs.ts'
import { openOverview, type Overview } from './views/jobs/overview.ts'
import { progressOf } from './views/jobs/transfer-progress.ts'

const stagingLanes = 8
const collectingLanes = 32
const schedulingLanes = 4
const cleanupLanes = 2
/** A removal is a series of short operations, each of which waits for a turn of a busy loop. */
const removalLanes = 32
const remoteLanes = 16
const rentalLanes = 4
const testLanes = 8
const attachedLanes = 256
const ticketTimeoutMs = 90_000

export interface CoreOptions {
  /** Called after an error from which the daemon cannot recover. The event loop has stopped. */
  readonly onFatal?: (error: Error) => void
  /**
   * For tests with few sites: the number of sites that are linked to all others, and the idle
   * timeout of other links. The timeout must exceed the time until two idle ledgers are reconciled.
   */
  readonly links?: { readonly toAll: number; readonly idleMs: number }
  /** [CONNECT-1] Addresses that replace all others of these sites. */
  readonly peers?: ReadonlyMap<string, readonly string[]>
}

export interface CoreParts extends StorageParts, Omit<Storage, 'close'> {
  readonly current: CurrentConfig
  readonly options: CoreOptions
}

export interface Core extends Phase {
  readonly loop: Loop
  readonly driver: MeasuredDriver
  readonly network: Network
  readonly serving: Serving
  readonly tasks: TaskAccess
  readonly watchers: Watchers
  readonly liveLog: LiveLog
  readonly measures: Measurements
  readonly overview: Overview
  readonly tally: Tally
  readonly gain: GainRecords
  readonly attachmentCounters: Counters
  readonly data: HostData
  readonly pool: PoolKeeper
  readonly probe: SiteProbe
  readonly jobsSpace: JobsSpace
  readonly ticketService: TicketService
  /** Notified when the state machine has queued notifications for users. */
  readonly noticesQueued: Listeners
  readonly nativeWatch: NativeWatch
  readonly privacy: PrivacyWatch
}

export function openCore(parts: CoreParts): Promise<Core> {
  return openPhase(parts.logger, (opened) => openServices(parts, opened)).catch((error: unknown) =>
    explainDenial(resolve(parts.directory, parts.config.staging.jobsDirectory), error),
  )
}

async function openServices(parts: CoreParts, opened: Opened): Promise<Omit<Core, 'close'>> {
  const { directory, config, current, logger, tables, chunks } = parts
  const { site } = parts.self
  const watchers = openWatchers()
  const jobsDirectory = resolve(directory, config.staging.jobsDirectory)
  const jobsSpace = openJobsSpace(jobsDirectory, {
    checkAccess: openOwnershipCheck(jobsDirectory, () => current.config.accounts),
  })
  const workspace = opened.add(
    withJobAccounts(
      await openWorkspace({
        spool: jobsDirectory,
        store: chunks,
        logger,
      }),
    ),
    (one) => one.close(),
  )
  const measures = opened.add(openMeasurements(), (one) => one.stop())
  const { driver, native } = await startDriver(parts, opened, measures)
  const privacy = opened.add(await watchPrivacy(native, logger), (one) => one.stop())
  const overview = openOverview(tables, site)
  const tally = openTally(tables, site)
  const gain = opened.add(openGain(parts), (one) => one.stop())
  const writing = (writes: readonly Write[]): void => {
    overview.writing(writes)
    tally.writing(writes)
    gain.writing(writes)
  }
  // Effects are dropped until the network is open. The `started` event reissues the pending ones.
  const effects = new Listeners<[Effect]>()
  const loop = opened.add(
    openLoop(parts, { commit: measures.commit, writing }, (effect) => effects.notify(effect)),
    (one) => one.stop(),
  )
  const { onServed, openProgress } = progressOf(loop, watchers)
  const liveLog = await openOwnLog(parts, loop)
  const log = openPeerLog(liveLog)
  const serving = openServing({ loop, store: chunks, workspace, log, watchers, onServed })
  const kept = new KeptTasks({
    jobsDirectory,
    workspace,
    logger,
    resultBytesMax: resultBytesMax(config.staging, chunks.usage().bytesMax),
    keepResultsSeconds: () => current.self.keepResultsSeconds,
    isOpen: (tranche) => get(tables, 'hostTranches', tranche) !== undefined,
  })
  await opened.add(kept, (one) => one.stop()).start()
  const tasks = opened.add(openTaskAccess({ site, loop, workspace, kept, driver }), (one) =>
    one.stop(),
  )
  serving.register({ matches: tasks.handles, handle: tasks.answer })
  serving.register({ matches: isMetricsRequest, handle: metricsHandler(tables, driver) })
  // These services need the network. Until they have registered, peers get an empty response.
  for (const matches of [isJobRequest, isProjectRequest]) {
    serving.register({ matches, handle: async () => '' })
  }
  const attachmentCounters = openCounters()
  const inbox = openInbox(chunks, attachmentCounters)
  const networkLoop = holdEvents(loop)
  const network = await openNetwork(parts, { loop: networkLoop, serving, watchers, inbox })
  opened.add(network, (one) => one.stop())
  const slices = opened.add(
    openProjectSlices({ self: () => current.self, loop, watchers, network, logger }),
    (one) => one.stop(),
  )
  serving.register({ matches: isProjectRequest, handle: slices.answer })
  const { data, ticketService } = await openData(parts, opened, { driver, network, serving })
  effects.add((effect) => {
    if (effect.kind === 'releaseInputs') ticketService.release(effect.job)
  })
  const outbox = openOutbox({ tables, network, store: chunks, counters: attachmentCounters })
  const logMembership = openMembershipLog(parts.tables, parts.logger)
  const shared = { site, loop, network, store: chunks, inbox, logger }
  const lanes = (width: number): Lanes => opened.add(openLanes(width, logger), (one) => one.stop())
  const bidder = opened.add(openBidder({ loop, logger }, config.bidder), (one) => one.stop())
  const noticesQueued = new Listeners()
  const pollRequested = new Listeners()
  const submitted = new Listeners()
  const pool = opened.add(
    new PoolKeeper({
      ...shared,
      driver,
      store: parts.store,
      config: () => current.config.accounts,
    }),
    (one) => one.stop(),
  )
  await pool.start()
  const space = openSpoolSpace({ ...config.staging, chunks, cache: data.cache, jobsSpace })
  const jobsDisk = data.cache.disk
  // One file system has one account, which the storage phase may already watch.
  if (jobsDisk.quota !== chunks.disk.quota)
    opened.add(keepHeadroom(jobsDisk, logger), (one) => one.stop())
  const facts = openKnownFacts(parts)
  const performers: PerformParts = {
    host: {
      ...shared,
      outbox,
      driver,
      workspace,
      data,
      pool,
      kept,
      facts,
      waivers: openWaivers(),
      jobsSpace,
      refreshCapacity: () => pollRequested.notify(),
      taskSubmission: openChildren(parts, opened, { loop, watchers, network, serving }),
      privateVariablesOf: ticketService.privateVariablesOf,
      get outputBytesMax() {
        return space.resultBytesMax()
      },
      moduleMaintainers: () => current.config.data.moduleMaintainers,
      guestYieldSeconds: () => current.config.guestQueue.yieldSeconds,
      chargeAccount: (owner) =>
        schedulerAccountFor(current.self.billing?.schedulerAccounts ?? [], owner),
    },
    home: { ...shared, openProgress },
    network,
    watchers,
    log: liveLog,
    snapshots: parts.snapshots,
    payers: openPayerReplays(
      network,
      payerBounds,
      (site) => parts.tables.get('grantors')?.has(site) === true,
    ),
    ledger: parts.store,
    bidder,
    staging: lanes(stagingLanes),
    collecting: lanes(collectingLanes),
    scheduling: lanes(schedulingLanes),
    clearing: lanes(cleanupLanes),
    removals: openRemovals(lanes(removalLanes)),
    remote: lanes(remoteLanes),
    attached: lanes(attachedLanes),
    renting: lanes(rentalLanes),
    testing: lanes(testLanes),
    peerFiles: openPeerFiles({
      ...shared,
      driver,
      workspace,
      addressSetting: () => current.config.rentalAddress,
    }),
    connectMembers() {
      logMembership()
      network.setMembers(membersOf(parts))
    },
    raiseMark: () => raiseMark(parts, loop),
    pollSoon: () => pollRequested.notify(),
    pollAfterSubmission: () => submitted.notify(),
    sendNotifications: () => noticesQueued.notify(),
  }
  effects.add((effect) => perform(performers, effect))
  loop.push({
    kind: 'started',
    addresses: [...network.addresses()].slice(0, addressesMax),
    ...(parts.leadership?.wasAbandoned && { isForcedTakeover: true }),
  })
  networkLoop.release()
  parts.time.changed.add(() => loop.push({ kind: 'woken' }))
  const probed = { ...parts, ...performers.host, keyPath: keyPath(directory, 'network') }
  const offered: ProbedSite['offered'] = (capacity) => watch.offered(capacity)
  const probe = opened.add(openSiteProbe({ ...probed, facts, native, offered }), (one) =>
    one.stop(),
  )
  const supply = opened.add(openSupply(performers.host), (one) => one.stop())
  const sources = { data, jobsSpace, space, facts, supply }
  const watch = watchCapacity(parts, probe.observed, loop, sources)
  opened.add(watch, (one) => one.stop())
  pollRequested.add(() => watch.poll())
  submitted.add(() => watch.pollWhenRested())
  current.reloaded.add(() => {
    chunks.disk.quota.forget()
    jobsSpace.forget()
    bidder.use(current.config.bidder)
    driver.trackQueues?.(queuesIn(current.config.prices))
    watch.poll()
  })
  return {
    loop,
    driver,
    network,
    serving,
    tasks,
    watchers,
    liveLog,
    measures,
    overview,
    tally,
    gain,
    attachmentCounters,
    data,
    pool,
    probe,
    jobsSpace,
    ticketService,
    noticesQueued,
    privacy,
    nativeWatch: opened.add(watchNative({ loop, logger, scheduler: native }), (one) => one.stop()),
  }
}

async function openData(
  parts: CoreParts,
  opened: Opened,
  { driver, network, serving }: Pick<Core, 'driver' | 'network' | 'serving'>,
): Promise<Pick<Core, 'data' | 'ticketService'>> {
  const { site } = parts.self
  const policy = (): AddressPolicy => parts.current.config.data
  const client = opened.add(openHttpClient({ policy }), (one) => one.close())
  const ticketService = openTicketService({ ...parts, site, store: parts.chunks, client })
  serving.register({ matches: isTicketRequest, handle: ticketService.handle })
  const tickets = opened.add(
    openTicketClient({
      client,
      request: (home, text, signal) =>
        home === site
          ? serving.request(site, text)
          : network.request(home, text, { timeoutMs: ticketTimeoutMs, signal }),
    }),
    (one) => one.stop(),
  )
  const data = await openHostData({ ...parts, driver, client, tickets, counters: openCounters() })
  serving.useFiles(data.files)
  return { data: opened.add(data, (one) => one.close()), ticketService }
}

/** Serves both roles for jobs that submit jobs. Returns the host's. */
function openChildren(
  { config, directory, keys, tables, self: { site } }: CoreParts,
  opened: Opened,
  { loop, watchers, network, serving }: Pick<Core, 'loop' | 'watchers' | 'network' | 'serving'>,
): TaskSubmission {
  const handle = taskTokenIssuer({ site, loop, watchers, secret: keys.network.secretKey })
  serving.register({ matches: isTaskTokenRequest, handle })
  const submission = openTaskSubmission({
    site,
    tables,
    forward: (ticket, home) => network.forwardTicket(ticket, home),
    networkKey: keys.network,
    program: taskProgramOf(config),
    relay: relaySocket(config, directory, (stream) => network.acceptTicket(stream)),
    addresses: () => portAddresses(config, network),
    request: (home, text, signal) =>
      home === site
        ? handle(site, text)
        : network.request(home, text, { timeoutMs: ticketTimeoutMs, signal }),
  })
  return opened.add(submission, (one) => one.stop())
}

/** Raises the high-water mark, so that an older copy of the database is rejected. */
function raiseMark({ directory, tables, logger, options }: CoreParts, loop: Loop): void {
  try {
    const head = get(tables, 'ledgerHead', 'head')
    if (head) raiseMarkTo(join(directory, markName), markOf(head))
  } catch (error) {
    loop.stop()
    logger.error('the daemon cannot continue; fix the error and restart it', {
      error: messageOf(error),
    })
    options.onFatal?.(asError(error))
  }
}

function openLoop(
  { logger, store, tables, self, options, time }: CoreParts,
  { commit, writing }: Pick<Measurements, 'commit'> & Pick<LoopPorts, 'writing'>,
  performEffect: (effect: Effect) => void,
): Loop {
  return createLoop(self, tables, {
    now: () => clock.now(),
    doubt: () => time.siteClock.doubt(),
    after: (milliseconds, fn) => {
      const timer = clock.after(milliseconds, fn)
      return () => timer.stop()
    },
    commit: (writes, written) => {
      const end = commit.begin()
      void store
        .commit(writes)
        .then(() => undefined, asError)
        .then((failure) => {
          end()
          written(failure)
        })
    },
    ...(writing && { writing }),
    perform: performEffect,
    broken: (kind, error) => {
      logger.error('a step failed and was skipped; this is a bug in gridnode', {
        kind,
        error: error.stack ?? error.message,
      })
    },
    failed: (error) => {
      logger.error('the daemon cannot continue; fix the error and restart it', {
        error: error.message,
      })
      options.onFatal?.(error)
    },
  })
}

const asError = (error: unknown) => (error instanceof Error ? error : new Error(messageOf(error)))

function openGain({ directory, tables, self, logger }: CoreParts): GainRecords {
  return openGainRecords({
    directory,
    tables,
    logger,
    site: self.site,
    testName: probeName,
    now: () => clock.now(),
    isNative: async ({ arrayId, user }) =>
      (await jobsWithNumber(tables, arrayId)).some(
        (job) => job.native && !job.proxy && job.user === user,
      ),
  })
}

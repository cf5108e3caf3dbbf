// A running site: opens everything in the order of its dependence, recovers, serves until it is
// told to stop, and closes in the opposite order. Running jobs go on without it.
//
// Invariant: whatever fails at the start has a message that says what to do, and nothing stays
// open.

import { join, resolve } from 'node:path'
import type { SiteName } from '../protocol/base/ids.ts'
import { limits } from '../protocol/base/limits.ts'
import type { Tables, Write } from '../protocol/base/tables.ts'
import type { Effect } from '../protocol/machine/model/effects.ts'
import { whyNoUrgentStatements } from '../protocol/machine/links/readiness.ts'
import { schedulerAccountFor } from '../protocol/rules/jobs/billing-rules.ts'
import type { Self } from '../protocol/machine/model/tables.ts'
import { addressesMax } from '../protocol/rules/ledger/membership.ts'
import { openConsole } from './console/door.ts'
import { clock } from './system/clock.ts'
import type { Config } from './config/config.ts'
import { configFileName, localMachine, parseConfig, readText } from './config/config.ts'
import { queuesIn } from './config/prices.ts'
import { databaseName } from './site/enrol.ts'
import type { Keys } from './site/identity.ts'
import { readKeys, runningKeyUses } from './site/identity.ts'
import { cosignaturesOf } from './ledger/cosignatures.ts'
import type { LiveLog } from './ledger/live-log.ts'
import { openLiveLog } from './ledger/live-log.ts'
import { openPeerLog } from './ledger/peer-log.ts'
import { openPayerReplays } from './ledger/replay-payer.ts'
import { openUsageFiles } from './ledger/usage-files.ts'
import { startLogServer } from './ledger/serve-log.ts'
import type { SnapshotFiles } from './store/snapshot-files.ts'
import { openSnapshotFiles, snapshotsDirectory } from './store/snapshot-files.ts'
import { demandNewestKeys, readNamedKeys } from './site/key-rings.ts'
import type { Lanes } from './loop/lanes.ts'
import { openLanes } from './loop/lanes.ts'
import { progressOf } from './local/jobs/transfer-progress.ts'
import type { SiteHealth } from './local/monitoring/site-health.ts'
import { openSiteHealth } from './local/monitoring/site-health.ts'
import { sitesToAsk } from './local/site-view.ts'
import type { Notices } from './local/notices.ts'
import { lastLines } from './local/last-lines.ts'
import { openNotices } from './local/notices.ts'
import { openOverview } from './local/jobs/overview.ts'
import type { Tally } from './local/monitoring/tally.ts'
import { openTally } from './local/monitoring/tally.ts'
import type { SiteMetrics } from './local/monitoring/site-metrics.ts'
import { openSiteMetrics, serveMetrics } from './local/monitoring/site-metrics.ts'
import { openSockets } from './local/sockets.ts'
import { sendTestMail } from './local/tell.ts'
import { openTrade } from './local/trade.ts'
import { ownSamples, todayView } from './local/today.ts'
import { historyName, historySamples, openHistory } from './local/history.ts'
import type { LocalNode } from './local/local-node.ts'
import { openLogins } from './local/logins.ts'
import type { People } from './local/people.ts'
import { openPeople } from './local/people.ts'
import { openPeopleUpkeep } from './local/people-upkeep.ts'
import { get, viewOf } from './loop/tables.ts'
import type { Watchers } from './loop/watchers.ts'
import { openWatchers } from './loop/watchers.ts'
import { acquireLock } from './site/lock.ts'
import type { Loop, LoopPorts } from './loop/loop.ts'
import { createLoop } from './loop/loop.ts'
import type { Network } from './net/door.ts'
import { demandFreePorts } from './net/free-ports.ts'
import type { PerformParts } from './perform.ts'
import { perform } from './perform.ts'
import { Opened } from './system/opened.ts'
import type { Measures } from './system/measures.ts'
import { openMeasures } from './system/measures.ts'
import { messageOf, Problem } from './system/failure.ts'
import type { Report } from './system/report.ts'
import { stderrReport } from './system/report.ts'
import { version } from './system/version.ts'
import { openBidder } from './jobs/bidder.ts'
import { withJobAccounts } from './jobs/sudo-workspace.ts'
import { openTaskDoor } from './jobs/task-door.ts'
import { openReload } from './config/reload.ts'
import { membersOf, selfOf } from './self.ts'
import { driverFor, unusable } from './open-driver.ts'
import { openNetwork } from './open-network.ts'
import type { ProjectSlices } from './jobs/project-slices.ts'
import { openProjectSlices } from './jobs/project-slices.ts'
import type { JobRequests } from './local/job-requests.ts'
import { jobRequests } from './local/job-requests.ts'
import { openQuotes } from './local/quotes.ts'
import type { Serving } from './jobs/serving.ts'
import { openServing } from './jobs/serving.ts'
import { chunkGraceMs, releaseOrphans, spoolRoom } from './jobs/spool-room.ts'
import type { Driver } from './scheduler/driver.ts'
import type { MeasuredDriver } from './scheduler/measured-driver.ts'
import { measuredDriver } from './scheduler/measured-driver.ts'
import { resultBytesMax } from './config/settings.ts'
import { openChunkStore } from './staging/chunk-store.ts'
import type { ChunkStore } from './staging/chunk-store.ts'
import { openWorkspace } from './staging/workspace.ts'
import type { Store } from './store/level.ts'
import { openStore } from './store/level.ts'
import { checkMark, markName, markOf, raiseMarkTo } from './store/mark.ts'
import { submittedGuestCores } from '../protocol/machine/host/guest-room.ts'
import { withGuestCores } from './jobs/guest-cores.ts'
import type { Watch } from './jobs/watch-scheduler.ts'
import { watchScheduler } from './jobs/watch-scheduler.ts'

const stagingLanes = 8
const schedulingLanes = 4
const clearingLanes = 2

export interface StartOptions {
  readonly directory: string
  /** Receives the log; stderr when left out. */
  readonly report?: Report
  /** The node can no longer go on and has begun to stop. */
  readonly onFatal?: (error: Error) => void
  /**
   * For tests of few sites: how many are linked to all, and when other links are let go. That must
   * be later than two quiet ledgers are reconciled.
   */
  readonly links?: { readonly toAll: number; readonly idleMs: number }
}

export interface RunningNode {
  readonly site: SiteName
  readonly socketPath: string
  readonly addresses: readonly string[]
  readonly health: SiteHealth
  /** Reads the config again; the log says what came of it. */
  reload(): void
  /** Idempotent. Ends no running job. */
  stop(): Promise<void>
}

/** @throws Problem or StoreError: what keeps the site from starting, and what to do about it */
export async function start(options: StartOptions): Promise<RunningNode> {
  const directory = resolve(options.directory)
  const configText = readText(join(directory, configFileName))
  const config = parseConfig(configText, join(directory, configFileName), localMachine())
  const report = options.report ?? stderrReport(config.log)
  const opened = new Opened()
  try {
    opened.add(acquireLock(directory), (lock) => lock.release())
    await demandFreePorts(config.network.listen)
    const store = opened.add(await openStore(join(directory, databaseName)), (db) => db.close())
    const tables = await store.loadAll()
    await checkMark(join(directory, markName), store, get(tables, 'ledgerHead', 'head'))
    demandNewestKeys(directory, get(tables, 'ledgerMembers', config.site.name))
    const named = get(tables, 'ledgerMembers', config.site.name)?.keys
    const keys = named ? readNamedKeys(directory, named) : readKeys(directory, runningKeyUses)
    const linkedToAll = options.links?.toAll ?? limits.linkedToAll
    const self = { ...selfOf(config, keys, tables), linkedToAll }
    const snapshots = openSnapshotFiles(join(directory, snapshotsDirectory))
    return await run({
      directory, config, configText, report, opened, keys, store, tables, self, snapshots, options,
    })
  } catch (error) {
    await opened.close(report)
    throw error
  }
}

interface Parts {
  readonly directory: string
  readonly config: Config
  /** As it was read. */
  readonly configText: string
  readonly report: Report
  readonly opened: Opened
  readonly keys: Keys<(typeof runningKeyUses)[number]>
  readonly store: Store
  readonly tables: Tables
  readonly self: Self
  readonly snapshots: SnapshotFiles
  readonly options: StartOptions
}

/** What the loop's effects use and only exists after it. */
interface Late {
  doors?: PerformParts
  watch?: Watch
  requests?: JobRequests
  notices?: Notices
  projects?: ProjectSlices
}

async function run(parts: Parts): Promise<RunningNode> {
  const { directory, config, report, opened } = parts
  const watchers = openWatchers()
  const chunks = await openChunkStore({
    directory: join(directory, 'chunks'), bytesMax: config.staging.spoolBytesMax,
    graceMs: chunkGraceMs,
  })
  await releaseOrphans(parts.tables, chunks)
  const workspace = opened.add(
    withJobAccounts(await openWorkspace({
      spool: resolve(directory, config.staging.jobsDirectory), store: chunks, report,
    })), (one) => one.close())
  const measures = opened.add(openMeasures(), (one) => one.stop())
  const measured = measuredDriver(driverFor(config, directory), measures.scheduler)
  const driver = opened.add(withGuestCores(measured, {
    stateDirectory: join(directory, config.scheduler.kind, 'guests'), report,
    coresMax: (): number => counting.guests?.cores ?? 0,
    submittedCores: () => submittedGuestCores(viewOf(parts.tables), parts.self.site),
  }), (one) => one.stop())
  await driver.start().catch((cause: unknown) => {
    const why = messageOf(cause)
    throw new Problem('scheduler', `the ${driver.kind} scheduler cannot be used: ${why}`)
  })
  const error = driver.isolation?.sandboxFault
  if (error !== undefined) report.warn('tasks run without a sandbox', { error })
  driver.lookAt?.(queuesIn(config.prices))
  const why = unusable(config, driver)
  if (why !== undefined) throw new Problem('config', why)
  // What the loop drives needs the loop: it is set before the first event.
  const late: Late = {}
  const overview = openOverview(parts.tables, parts.self.site)
  const tally = openTally(parts.tables, parts.self.site)
  const writing = (writes: readonly Write[]): void => {
    overview.writing(writes)
    tally.writing(writes)
  }
  const loop = opened.add(openLoop(parts, { commit: measures.commit, writing }, (effect) => {
    if (late.doors) perform(late.doors, effect)
  }), (one) => one.stop())
  const { onServed, onProgress } = progressOf(loop, watchers)
  const liveLog = await openLog(parts)
  const log = openPeerLog(liveLog)
  const serving = openServing({
    loop, store: chunks, workspace, log, onServed,
    tasks: opened.add(openTaskDoor({ loop, workspace, driver }), (one) => one.stop()),
    answerAsk: async (from, question) => late.requests?.answer(from, question) ?? '',
    answerProject: async (from, question) => late.projects?.answer(from, question) ?? '',
  })
  const network = await openNetwork(parts, { loop, serving, watchers })
  opened.add(network, (one) => one.stop())
  let [counting, restartKeys]: [Config, readonly string[]] = [config, []]
  let { self } = parts
  const selfNow = (): Self => self
  const people = openPeople({ self: selfNow, directory: parts.directory, loop, watchers })
  const requests = jobRequests({
    self: parts.self, loop, chunks, network, serving, watchers, people,
    operators: () => counting.operators,
  })
  late.requests = requests
  const slices = openProjectSlices({ self: selfNow, loop, watchers, network, report })
  late.projects = opened.add(slices, (one) => one.stop())
  const shared = { site: parts.self.site, loop, network, store: chunks, report }
  const lanes = (width: number): Lanes =>
    opened.add(openLanes(width, report), (one) => one.stop())
  const bidder = opened.add(openBidder({ loop, report }, config.market.bidder), (one) => one.stop())
  late.doors = {
    host: {
      ...shared, driver, workspace, outputBytesMax: resultBytesMax(config),
      chargeAccount: (owner) => schedulerAccountFor(self.billing?.schedulerAccounts ?? [], owner),
    },
    home: { ...shared, onProgress },
    network,
    watchers,
    log: liveLog,
    snapshots: parts.snapshots,
    payers: openPayerReplays(network),
    ledger: parts.store,
    bidder,
    staging: lanes(stagingLanes),
    scheduling: lanes(schedulingLanes),
    clearing: lanes(clearingLanes),
    connectMembers: () => network.setMembers(membersOf(parts)),
    raiseMark: () => keepMark(parts, loop),
    lookSoon: () => late.watch?.look(),
    giveNotices: () => late.notices?.look(),
  }
  loop.push({ kind: 'started', addresses: [...network.addresses()].slice(0, addressesMax) })
  late.watch = opened.add(openWatch(parts, { driver, loop, chunks }), (one) => one.stop())
  const health = openSiteHealth({
    directory, self: parts.self, loop, chunks, driver, measures, startedEpochMs: clock.now(),
    config: () => counting, restartKeys: () => restartKeys, network,
    configRefusal: (next) => unusable(next, driver),
  })
  const upkeep = opened.add(
    openPeopleUpkeep({ people, chunks, directory, report }), (one) => one.stop())
  late.notices = opened.add(openNotices({
    site: parts.self.site, loop, files: openUsageFiles(directory), report,
    config: () => counting.notify, health: () => health.look(),
    lastLines: (job) => lastLines(loop.tables, chunks, job),
  }), (one) => one.stop())
  const counters = (): Readonly<Record<string, number>> => ({
    ...Object.fromEntries((loop.tables.get('counters') ?? new Map()) as Map<string, number>),
    ...network.counters(),
  })
  const metrics = openSiteMetrics({
    self: selfNow, loop, overview, tally, measures, health, chunks, driver, version, counters,
    startedEpochMs: clock.now(), config: () => counting,
  })
  return serve(parts, {
    loop, network, serving, watchers, chunks, liveLog, requests, people, driver, health, metrics,
    counters, selfNow, tally, measures,
    mailDomains: () => counting.notify.mail === '' ? [] : counting.notify.mailDomains,
    sendTestMail: (to) => sendTestMail(parts.self.site, counting.notify, to),
    taken: (next, later, nextSelf) => {
      [counting, restartKeys, self] = [next, later, nextSelf]
      bidder.use(next.market.bidder)
      driver.lookAt?.(queuesIn(next.prices))
      late.watch?.look()
      late.notices?.look()
      upkeep.look()
    },
  })
}

/** What everybody is told is on the disk, and from here on no older database opens. */
function keepMark({ directory, tables, report, options }: Parts, loop: Loop): void {
  try {
    const head = get(tables, 'ledgerHead', 'head')
    if (head) raiseMarkTo(join(directory, markName), markOf(head))
  } catch (error) {
    loop.stop()
    report.error('the node cannot go on; start it again when this is mended', {
      error: messageOf(error),
    })
    options.onFatal?.(asError(error))
  }
}

function openLoop(
  { report, store, tables, self, options }: Parts,
  { commit, writing }: Pick<Measures, 'commit'> & Pick<LoopPorts, 'writing'>,
  act: (effect: Effect) => void,
): Loop {
  return createLoop(self, tables, {
    now: () => clock.now(),
    after: (milliseconds, fn) => {
      const timer = clock.after(milliseconds, fn)
      return () => timer.stop()
    },
    commit: (writes, written) => {
      const end = commit.begin()
      void store.commit(writes).then(() => undefined, asError).then((failure) => {
        end()
        written(failure)
      })
    },
    ...(writing && { writing }),
    perform: act,
    broken: (kind, error) => {
      report.error('a step broke and was left out; this is a bug of gridnode', {
        kind, error: error.stack ?? error.message,
      })
    },
    failed: (error) => {
      report.error('the node cannot go on; start it again when this is mended', {
        error: error.message,
      })
      options.onFatal?.(error)
    },
  })
}

function openLog({ directory, keys, store, tables, snapshots }: Parts): Promise<LiveLog> {
  const markPath = join(directory, markName)
  // A database that is behind its mark was refused before this.
  return openLiveLog({
    store,
    logKey: keys.log,
    markPath,
    quarantined: () => get(tables, 'quarantine', 'own')?.detail,
    early: () => {
      const why = whyNoUrgentStatements({ view: viewOf(tables), now: clock.now() })
      return why?.reason === 'not_heard'
    },
    cosignatures: ({ size, text }) => cosignaturesOf(tables, { size, text }),
    snapshots,
  })
}

/** Over HTTP, for everybody, if the config says so. */
async function serveLog({ config, opened, report }: Parts, log: LiveLog): Promise<void> {
  const { listen } = config.ledger
  if (listen === 'off') return
  const server = await startLogServer({ listen, log, report: report.with({ part: 'log' }) })
  opened.add(server, (one) => one.stop())
  report.info('the ledger is served', { host: listen.host, port: server.port })
}

function openWatch(
  { directory, config, report }: Parts,
  { driver, loop, chunks }: { driver: Driver; loop: Loop; chunks: ChunkStore },
): Watch {
  const { scheduler } = config
  const room = spoolRoom({ directory, bytesMax: config.staging.spoolBytesMax, chunks })
  return watchScheduler({
    driver,
    loop,
    report,
    walltimeSecondsMax: scheduler.kind === 'embedded'
      ? scheduler.walltimeSecondsMax : Number.MAX_SAFE_INTEGER,
    spoolBytesFree: () => room.bytesFree(),
    ...config.polling,
  })
}

async function serve(
  parts: Parts,
  open: {
    loop: Loop; network: Network; serving: Serving; watchers: Watchers; chunks: ChunkStore
    liveLog: LiveLog; requests: JobRequests; people: People; driver: MeasuredDriver
    health: SiteHealth; metrics: SiteMetrics; tally: Tally; measures: Measures
    counters: () => Readonly<Record<string, number>>
    selfNow: () => Self
    mailDomains: () => readonly string[]; sendTestMail: LocalNode['sendTestMail']
    taken: (config: Config, restartKeys: readonly string[], self: Self) => void
  },
): Promise<RunningNode> {
  const { directory, config, report, opened, keys, store, self } = parts
  const { loop, network, watchers } = open
  const startedEpochMs = clock.now()
  const reload = openReload({
    path: join(directory, configFileName), self, loop, report,
    refusal: (next) => unusable(next, open.driver),
    taken: open.taken,
  }, parts.configText)
  const history = opened.add(openHistory({
    path: join(directory, historyName), report,
    sample: () => historySamples(loop.tables, self.site, clock.now()),
    own: ownSamples(loop.tables, open.tally),
  }), (one) => one.stop())
  const trade = openTrade({ tables: loop.tables, store, own: self.site })
  const node: LocalNode = {
    directory,
    get self() {
      return open.selfNow()
    },
    loop,
    tables: loop.tables,
    store,
    network,
    watchers,
    chunks: open.chunks,
    serving: open.serving,
    requests: open.requests,
    quotes: openQuotes({ self, loop, watchers }),
    people: open.people,
    logins: openLogins({ ...open, ...config.console, site: self.site }),
    logKey: keys.log,
    networkKey: keys.network,
    liveLog: open.liveLog,
    health: open.health,
    metrics: open.metrics,
    history,
    trade,
    today: () => todayView({ ...open, tables: loop.tables, history, trade }),
    snapshots: parts.snapshots,
    retentionSeconds: config.ledger.retentionSeconds,
    reload,
    mailDomains: open.mailDomains, sendTestMail: open.sendTestMail,
    info: () => ({
      site: self.site,
      version,
      federation: self.federation,
      pid: process.pid,
      startedEpochMs,
      scheduler: config.scheduler.kind,
      counters: open.counters(),
    }),
  }
  const socketPath = await openSockets(parts, node)
  await openConsole(parts, node)
  await serveLog(parts, open.liveLog)
  await serveMetrics({ config, opened, report, ...open })
  report.info('the site is up', {
    site: self.site, federation: self.federation.slice(0, 16), addresses: network.addresses(),
    scheduler: config.scheduler.kind, socket: socketPath,
  })
  const lacking = sitesToAsk(loop.tables, self.site)
  if (lacking.length > 0) {
    report.warn('this site asks other sites for what its ledger lacks; nothing new is begun with '
      + 'one before it has answered', { sites: lacking.slice(0, 20), all: lacking.length })
  }
  let stopping: Promise<void> | undefined
  return {
    site: self.site,
    socketPath,
    addresses: network.addresses(),
    health: open.health,
    reload: () => void reload(),
    stop() {
      stopping ??= opened.close(report).then(() => report.info('the site has stopped'))
      return stopping
    },
  }
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(messageOf(error))
}

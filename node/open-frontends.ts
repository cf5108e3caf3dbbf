// The last phase of startup: opens the services for users and administrators, which are the local
// API, the web console, the gateway, the ledger server, metrics and notifications.

import { statSync } from 'node:fs'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { jobRequests } from './api/job-requests.ts'
import { openQuotes } from './api/quotes.ts'
import type { Services } from './api/services.ts'
import { openSessionRouter } from './api/sessions.ts'
import { openSockets } from './api/sockets.ts'
import { openUploads } from './api/uploads.ts'
import { configFileName, type Config } from './config/config.ts'
import { configDigest } from './config/files/sources.ts'
import { openReload, type Reload } from './config/reload.ts'
import { openConsole } from './console/listener.ts'
import { roleOf } from './console/sign-on/identity.ts'
import { openSignOn } from './console/sign-on/sign-on.ts'
import { sourceLookups } from './data/lookups.ts'
import { openOutputRelay } from './home/native/output-relay.ts'
import { openSiteSoftware } from './home/software/site-software.ts'
import { openStayRecords } from './home/stays/stay-records.ts'
import { readPublishedSystem } from './host/system/published-system.ts'
import type { LiveLog } from './ledger/live-log.ts'
import { startLogServer } from './ledger/serve-log.ts'
import { openUsageFiles } from './ledger/usage-files.ts'
import { sorted } from './loop/tables.ts'
import { openSiteHealth, type SiteHealth } from './monitoring/site-health.ts'
import { openSiteMetrics, serveMetrics } from './monitoring/site-metrics.ts'
import { openStandbyWatch } from './monitoring/standby-watch.ts'
import { ownSamples, todayView } from './monitoring/today.ts'
import { sendTestMail } from './notify/deliver.ts'
import { lastLines } from './notify/last-lines.ts'
import { openNotices } from './notify/notifier.ts'
import type { Core, CoreParts } from './open-core.ts'
import { checkConfigUsable } from './open-driver.ts'
import { openRemoteApi } from './remote-api/open-remote-api.ts'
import { isJobRequest } from './serving.ts'
import { readStandby } from './site/failover/status-files.ts'
import { machineLabel } from './site/failover/token-name.ts'
import { shareLimits } from './staging/space/default-limits.ts'
import { clock } from './system/clock.ts'
import type { Logger } from './system/logger.ts'
import { openPhase, type Opened, type Phase } from './system/opened.ts'
import { version } from './system/version.ts'
import { allocationConflict } from './users/dated-allocations.ts'
import { gatewayInfo, portAddresses } from './users/gateway-info.ts'
import { openLoginLinks } from './users/login-links.ts'
import { openLogins } from './users/logins.ts'
import { openUserMaintenance } from './users/maintenance.ts'
import { openSharedDirectory } from './users/shared-directory.ts'
import { openUsers } from './users/users.ts'
import { adviceLineOf } from './views/jobs/job-usage.ts'
import { historyName, historySamples, openHistory } from './views/site/history.ts'
import { openTrade } from './views/site/trade.ts'

interface FrontendParts extends CoreParts {
  /** The text of the configuration file at startup. */
  readonly configText: string
}

interface Frontends extends Phase {
  readonly socketPath: string
  readonly health: SiteHealth
  readonly reload: Reload
}

export function openFrontends(parts: FrontendParts, core: Core): Promise<Frontends> {
  const { directory, config, logger } = parts
  return openPhase(logger, async (opened) => {
    const node = openLocalNode(parts, core, opened)
    const listening = { directory, config, opened, logger }
    const socketPath = await openSockets(listening, node)
    await openConsole(listening, node)
    await openRemoteApi(listening, node)
    await serveLog(listening, core.liveLog)
    await serveMetrics({ ...listening, metrics: node.metrics, health: node.health })
    return { socketPath, health: node.health, reload: node.reload }
  })
}

/** Opens the services behind the endpoints of the local API. */
function openLocalNode(parts: FrontendParts, core: Core, opened: Opened): Services {
  const { directory, config, current, logger, keys, store, chunks, self } = parts
  const { loop, driver, network, serving, watchers, measures, overview, tally } = core
  const startedEpochMs = clock.now()
  const users = openUsers({
    self: () => current.self,
    claims: () => current.config.signOn.groups,
    directory,
    loop,
    watchers,
    chunks,
  })
  const conflict = allocationConflict(loop.tables, config.people)
  if (conflict !== undefined)
    logger.error('the config overrides an allocation', { error: conflict })
  const uploads = openUploads({ tables: loop.tables, chunks })
  const outputRelay = openOutputRelay()
  const requests = jobRequests({
    outputRelay,
    self,
    loop,
    chunks,
    uploads,
    network,
    serving,
    watchers,
    users,
    operators: () => current.config.operators,
  })
  serving.register({ matches: isJobRequest, handle: requests.respond })
  const standby =
    config.failover.afterSeconds === 'off'
      ? undefined
      : opened.add(
          openStandbyWatch({
            leader: machineLabel(hostname()),
            takeover: parts.leadership?.takeover,
            read: () => readStandby(directory),
            configDigest: () => configDigest(join(directory, configFileName)),
          }),
          (one) => one.stop(),
        )
  opened.add(parts.damageWatch, (one) => one.stop()).start(network)
  const health = openSiteHealth({
    damage: () => parts.damageWatch.damage(),
    standby,
    siteClock: parts.time.siteClock,
    logger,
    pool: core.pool,
    probe: core.probe,
    jobsSpace: core.jobsSpace,
    directory,
    self,
    loop,
    chunks,
    driver,
    measures,
    startedEpochMs,
    network,
    config: () => current.config,
    restartKeys: () => current.restartKeys,
    configRefusal: (next) => checkConfigUsable(next, driver, directory),
  })
  void health.names.current()
  current.reloaded.add(() => void health.names.current())
  const logins = openLogins({
    ...config.console,
    schedulerHidesJobs: () => core.privacy.hidesJobs(),
    loop,
    watchers,
    users,
    site: self.site,
    links: openLoginLinks(directory),
    signOnRole: (user) => roleOf(current.config.signOn, user, 'any'),
  })
  const upkeep = opened.add(
    openUserMaintenance({ users, logins, chunks, directory, logger }),
    (one) => one.stop(),
  )
  const notices = opened.add(
    openNotices({
      site: self.site,
      loop,
      files: openUsageFiles(directory),
      logger,
      consoleUrl: current.config.console.url,
      config: () => current.config.notify,
      health: () => health.check(),
      lastLines: (job) => lastLines(loop.tables, chunks, job),
      advice: (job) => adviceLineOf(loop.tables, job),
    }),
    (one) => one.stop(),
  )
  core.noticesQueued.add(() => notices.wake())
  current.reloaded.add(() => {
    notices.wake()
    upkeep.run()
  })
  const counters = (): Readonly<Record<string, number>> => ({
    ...Object.fromEntries((loop.tables.get('counters') ?? new Map()) as Map<string, number>),
    ...network.counters(),
    ...core.attachmentCounters.all(),
    ...core.data.counters.all(),
  })
  const stays = opened.add(
    openStayRecords({
      directory,
      loop,
      watchers,
      logger,
      self: () => current.self,
      settings() {
        const { data, platform, staging } = current.config
        const versions = ['system-layer/published.json', 'probe-findings.json'].map(
          (name) => statSync(join(directory, name), { throwIfNoEntry: false })?.mtimeMs,
        )
        return [data, platform, staging, versions]
      },
    }),
    (one) => one.stop(),
  )
  const metrics = openSiteMetrics({
    gain: core.gain,
    stays,
    self: () => current.self,
    loop,
    overview,
    tally,
    measures,
    health,
    chunks,
    driver,
    version,
    counters,
    dataCache: core.data.cache,
    startedEpochMs,
    config: () => current.config,
  })
  const reload = openReload(
    {
      path: join(directory, configFileName),
      self,
      loop,
      logger,
      refusal: (next) =>
        checkConfigUsable(next, driver, directory) ?? allocationConflict(loop.tables, next.people),
      apply: (...reloaded) => current.update(...reloaded),
    },
    parts.configText,
  )
  const history = opened.add(
    openHistory({
      path: join(directory, historyName),
      logger,
      sample: () => historySamples(loop.tables, self.site, clock.now()),
      own: ownSamples(loop.tables, tally),
    }),
    (one) => one.stop(),
  )
  const trade = openTrade({ tables: loop.tables, store, own: self.site })
  const signOn = openSignOn({
    directory,
    url: config.console.url,
    config: () => current.config.signOn,
    loop,
    logins,
    logger,
  })
  const gateway = gatewayInfo(config, network, keys.network.publicKey)
  return {
    directory,
    get self() {
      return current.self
    },
    loop,
    tables: loop.tables,
    store,
    confirmed: store.confirmed,
    damageWatch: parts.damageWatch,
    network,
    watchers,
    chunks,
    uploads,
    siteSoftware: opened.add(openSoftware(parts, core), (one) => one.stop()),
    serving,
    ticketService: core.ticketService,
    pool: core.pool,
    nativeWatch: core.nativeWatch,
    siteClock: parts.time.siteClock,
    outputRelay,
    sourceLookups: sourceLookups(
      () => current.config.data,
      async () => sorted(loop.tables, 'offers').map(([, { offer }]) => String(offer.machine.arch)),
    ),
    requests,
    sessions: openSessionRouter({
      self,
      watchers,
      loop,
      users,
      streams: network.sessions,
      tasks: core.tasks,
    }),
    quotes: openQuotes({ self, loop, watchers }),
    users,
    logins,
    signOn,
    gateway,
    sharedDirectory:
      config.api.shared === ''
        ? undefined
        : openSharedDirectory({
            path: config.api.shared,
            tables: loop.tables,
            logins: logins.remote,
            gateway,
            logger,
          }),
    logKey: keys.log,
    networkKey: keys.network,
    liveLog: core.liveLog,
    health,
    metrics,
    history,
    stays,
    gain: core.gain,
    trade,
    today: () => todayView({ ...core, tables: loop.tables, history, trade }),
    snapshots: parts.snapshots,
    tunnelUrl: config.network.url,
    retentionSeconds: config.ledger.retentionSeconds,
    reload,
    mailDomains() {
      const { mail, mailDomains } = current.config.notify
      return mail === '' ? [] : mailDomains
    },
    mpiDefault: () => driver.mpiDefault?.(),
    showsToTasks: (path) => driver.showsToTasks?.(path) ?? false,
    exportRules() {
      const { noExport, exportedSoftware, licensedModules, datasets } = current.config.data
      const limits = shareLimits(current.config.staging, parts.chunks.usage().bytesMax)
      const { moduleMaintainers } = current.config.data
      return {
        noExport,
        exportedSoftware,
        keepsModules: !licensedModules,
        ...(moduleMaintainers && { moduleMaintainers }),
        datasets,
        ...limits,
      }
    },
    probe: core.probe,
    portAddresses: () => portAddresses(config, network),
    sendTestMail: (to) => sendTestMail(self.site, current.config.notify, to),
    info: () => ({
      site: self.site,
      version,
      federation: self.federation,
      pid: process.pid,
      startedEpochMs,
      scheduler: config.scheduler.kind,
      counters: counters(),
      ...(standby && { failover: standby.status() }),
    }),
  }
}

function openSoftware({ directory, config, current, chunks, logger }: FrontendParts, core: Core) {
  const own = [config.staging.jobsDirectory, config.staging.chunksDirectory, config.api.shared].map(
    (one) => resolve(directory, one),
  )
  const software = openSiteSoftware({
    directory: resolve(directory),
    chunks,
    logger,
    system: (rules) => readPublishedSystem(resolve(directory), rules),
    settings() {
      const { exportedSoftware, noExport, licensedModules } = current.config.data
      return {
        exported: exportedSoftware,
        keepsModules: !licensedModules,
        noExport,
        own,
        licensed: licensedModules ?? [],
        maintainers: current.config.data.moduleMaintainers,
        stack: current.config.platform.stack,
      }
    },
  })
  core.serving.restrict((document) => software.mayLeave(document))
  return software
}

/** Serves the ledger over HTTP without authentication, if `ledger.listen` is set. */
async function serveLog(
  { config, opened, logger }: { config: Config; opened: Opened; logger: Logger },
  log: LiveLog,
): Promise<void> {
  const { listen } = config.ledger
  if (listen === 'off') return
  const server = await startLogServer({ listen, log, logger: logger.with({ part: 'log' }) })
  opened.add(server, (one) => one.stop())
  logger.info('serving the ledger', { host: listen.host, port: server.port })
}

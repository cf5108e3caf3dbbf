// Starts the daemon in three phases (storage, state machine, frontends) and stops them in reverse
// order. Running jobs continue while the daemon is down. With failover, it first waits as the
// standby until it leads the site.
//
// Invariant: a failed start leaves nothing open, and its error message states the fix.

import { join, resolve } from 'node:path'
import type { SiteName } from '../protocol/base/ids.ts'
import { limits } from '../protocol/base/limits.ts'
import { configFileName, loadConfig, type Config } from './config/config.ts'
import { CurrentConfig } from './config/current-config.ts'
import { initDefaultsName } from './config/files/sources.ts'
import { watchJobsDirectory } from './host/stage/job-data-place.ts'
import { get } from './loop/tables.ts'
import type { SiteHealth } from './monitoring/site-health.ts'
import { openCore, type CoreOptions } from './open-core.ts'
import { openFrontends } from './open-frontends.ts'
import { openStorage } from './open-storage.ts'
import { requireSite } from './site/enrollment/existing-site.ts'
import { recordMembership } from './site/enrollment/membership-file.ts'
import { requireSafeFailover } from './site/isolation-advice.ts'
import { copyAdvice, differsFromBackup } from './site/last-backup.ts'
import { holdSiteAsDaemon } from './site/open-site.ts'
import { clearStartFailure, recordStartFailure } from './site/start-failure.ts'
import { upgradeConfig } from './site/upgrade.ts'
import { codeOf, messageOf, Problem } from './system/failure.ts'
import { setGeneration } from './system/generation.ts'
import { createLogger, stderrLogger, type Logger, type Sink } from './system/logger.ts'
import { openPhase, type Phase } from './system/opened.ts'
import { sitesPendingRecovery } from './views/site/site-view.ts'

interface StartOptions extends CoreOptions {
  readonly directory: string
  /** Receives the log. The default is stderr. */
  readonly logger?: Logger
  /** Receives the log as JSON lines, unless `logger` is set. */
  readonly logSink?: Sink
  /** Called if another daemon leads the site. `start` then returns only after a takeover. */
  readonly onStandby?: (standby: { readonly site: SiteName; readonly leader: string }) => void
  /** [CLOCK-5] The caller must stop the daemon and start it again. */
  readonly onClockSetBack?: () => void
  /** [SPACE-8] Likewise. */
  readonly onRestartNeeded?: (why: string) => void
  /** Called every few seconds while a long step of the start advances. */
  readonly onProgress?: (status: string) => void
  /** Aborts the wait for the leader token and the copy of the database. */
  readonly signal?: AbortSignal
}

interface RunningNode {
  readonly site: SiteName
  readonly socketPath: string
  readonly addresses: readonly string[]
  readonly health: SiteHealth
  /** Reloads the configuration and logs the result. */
  reload(): void
  /** Stops the daemon without terminating running jobs. Idempotent. */
  stop(): Promise<void>
}

/** Starts the daemon. @throws Problem or StoreError, with the cause and the fix */
export async function start(options: StartOptions): Promise<RunningNode> {
  const directory = resolve(options.directory)
  const { signal, onClockSetBack, onRestartNeeded, onProgress } = options
  const first = configure(directory, options)
  requireSite(directory)
  await requireSafeFailover(first.config)
  const held = await holdSiteAsDaemon({
    directory,
    config: first.config,
    log: first.logger,
    signal,
    onStandby: (leader) => options.onStandby?.({ site: first.config.site.name, leader }),
  })
  let configured = first
  try {
    if (held.leadership) {
      setGeneration(held.leadership.generation)
      // The config may have changed while this process waited [FAILOVER-13].
      configured = configure(directory, options)
    }
  } catch (error) {
    held.release()
    throw error
  }
  const { configText, config, logger } = configured
  const { close, ...running } = await openPhase(logger, async (opened) => {
    const closePhase = (phase: Phase): Promise<void> => phase.close()
    opened.add(held, (site) => site.release())
    clearStartFailure(directory)
    const storage = opened.add(
      await openStorage({ directory, config, logger, onClockSetBack, onProgress }, held, signal),
      closePhase,
    )
    recordMembership(directory, get(storage.tables, 'ledgerHead', 'head')!)
    const self = { ...storage.self, linkedToAll: options.links?.toAll ?? limits.linkedToAll }
    const current = new CurrentConfig(storage.config, self)
    const parts = { ...storage, directory, configText, current, logger, self, options }
    const core = opened.add(await openCore(parts), closePhase)
    const { socketPath, health, reload } = opened.add(await openFrontends(parts, core), closePhase)
    if (onRestartNeeded)
      opened.add(await watchJobsDirectory(parts, onRestartNeeded), (one) => one.stop())
    if (held.leadership?.wasAbandoned) {
      opened.add(held, async (site) => {
        await storage.store.confirmed?.()
        site.markRecovered()
      })
    }
    const addresses = core.network.addresses()
    logger.info('the site is up', {
      site: self.site,
      federation: self.federation.slice(0, 16),
      addresses,
      scheduler: config.scheduler.kind,
      socket: socketPath,
    })
    const lacking = sitesPendingRecovery(storage.tables, self.site)
    if (lacking.length > 0) {
      logger.warn(
        'requesting missing ledger entries from other sites; no new work starts with a site ' +
          'until it has responded',
        { sites: lacking.slice(0, 20), all: lacking.length },
      )
    }
    return { site: self.site, socketPath, addresses, health, reload: () => void reload() }
  }).catch((error: unknown) => {
    if (!signal?.aborted) recordStartFailure(directory, messageOf(error))
    throw error
  })
  let stopping: Promise<void> | undefined
  return {
    ...running,
    stop: () => (stopping ??= close().then(() => logger.info('the site has stopped'))),
  }
}

function configure(
  directory: string,
  options: StartOptions,
): { readonly configText: string; readonly config: Config; readonly logger: Logger } {
  const reports: string[] = []
  upgradeConfig(directory, (message) => void reports.push(message))
  const { config, text: configText } = loadOrAdvise(directory)
  const { logSink: sink } = options
  const logger =
    options.logger ??
    (sink ? createLogger({ ...config.log, sink, readable: false }) : stderrLogger(config.log))
  for (const message of reports) logger.warn(message)
  return { configText, config, logger }
}

/** An error may be the result of damage as well as of an edit. */
function loadOrAdvise(directory: string): ReturnType<typeof loadConfig> {
  try {
    return loadConfig(join(directory, configFileName))
  } catch (error) {
    const name = [configFileName, initDefaultsName].find((one) => differsFromBackup(directory, one))
    if (name === undefined || codeOf(error) !== 'config') throw error
    const advice = copyAdvice(directory, join(directory, name))
    throw new Problem(
      'config',
      `${messageOf(error)}\nIf nobody has edited ${name}, ${advice}`,
      error,
    )
  }
}

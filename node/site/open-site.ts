// Gives one process exclusive use of a site, by the lock or by the leader token, and opens its
// database. Everything that opens the database of an existing site does so through this file.
//
// Invariants: a directory that has `leader/` is used only through the token, whatever the config
// says. `leader/` is created once, under the lock, and only by a daemon [FAILOVER-12].

import { mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { Takeover } from '../../protocol/api/health.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { configFileName, type Config } from '../config/config.ts'
import { configDigest } from '../config/files/sources.ts'
import { openDatabase, openStore, type OpenedDatabase, type Store } from '../store/level.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { createFile, replaceFile, syncDirectory } from '../system/files.ts'
import { version } from '../system/version.ts'
import { adoptDatabase, openGeneration, type GenerationOptions } from './failover/generation.ts'
import { missingToken, takeToken, type TakeOptions } from './failover/leader-token.ts'
import { writeStandby } from './failover/status-files.ts'
import { systemPorts, type FailoverLog } from './failover/system-ports.ts'
import {
  databaseOf,
  firstToken,
  formatHolder,
  formatToken,
  free,
  generationOf,
  holderProcess,
  leaderDirectory,
  machineLabel,
} from './failover/token-name.ts'
import { acquireLock, type Lock } from './lock.ts'
import { upgradeDatabase } from './upgrade.ts'

export const databaseName = databaseOf(0)

export interface Leadership {
  readonly generation: number
  readonly machine: string
  /** Whether an earlier leader may not have stopped in an orderly way [FAILOVER-10]. */
  readonly wasAbandoned: boolean
  /** Undefined if the token was free when this process started. */
  readonly takeover: Takeover | undefined
}

export interface HeldSite {
  /** Undefined for a site that is held by the lock. */
  readonly leadership: Leadership | undefined
  /** Name of the database that this process found. */
  readonly database: string
  /** Opens the database, and migrates it if necessary. Call it at most once. @throws Problem, StoreError */
  openStore(options?: StoreOptions): Promise<Store>
  /** Makes the database that the caller has put at `ownDatabase` the site's database. */
  adopt(commits: number): Promise<void>
  /** Name of the database that this process writes. */
  readonly ownDatabase: string
  /** Records that a daemon has acted on `wasAbandoned`, so that the next leader need not. */
  markRecovered(): void
  /** Call it after everything else is closed. Idempotent. */
  release(): void
}

interface StoreOptions extends Omit<GenerationOptions, 'upgrade'> {
  /** Skips the migration. The caller reads only the ledger's head and the members, and writes nothing. */
  readonly asFound?: boolean
  readonly allowDamage?: boolean | undefined
  readonly onProgress?: ((status: string) => void) | undefined
}

interface DaemonOptions {
  readonly directory: string
  readonly config: Config
  readonly log: FailoverLog
  /** Called once if this process becomes a standby, with the leader's machine. */
  readonly onStandby?: ((leader: string) => void) | undefined
  /** Ends the wait for the token. */
  readonly signal?: AbortSignal | undefined
}

/** A process that is not a standby takes a token that has not changed for this long. */
const abandonedSeconds = 20
/** Passes `wasAbandoned` on to the next leader if this process fails to start, or is a repair. */
const forcedName = 'forced-takeover'
const standbyWriteMs = 10_000
/** Two daemons may start for the first time at once; one waits for the other to create `leader/`. */
const creationAttemptsMax = 10
const creationRetryMs = 500

const commandLog: FailoverLog = {
  warn: (message) => void process.stderr.write(`${message}\n`),
  error: (message) => void process.stderr.write(`${message}\n`),
}

/** Holds a site on which no daemon may be running. @throws Problem `locked`, `config`, `system` */
export async function holdStoppedSite(
  directory: string,
  site: string,
  { log = commandLog, signal }: Partial<Pick<DaemonOptions, 'log' | 'signal'>> = {},
): Promise<HeldSite> {
  const lock = lockUnlessLed(directory)
  if (lock) return heldByLock(directory, lock, log)
  let hasWarned = false
  return holdByToken(directory, log, {
    site,
    afterSeconds: abandonedSeconds,
    ifLed: 'refuse',
    signal,
    onWait({ holder }) {
      const { machine } = holderProcess(holder)
      if (!hasWarned)
        log.warn(`waiting up to ${abandonedSeconds}s to see whether ${machine} is running`)
      hasWarned = true
    },
  })
}

/** Holds a site for its daemon. With failover, waits as the standby while another one leads. */
export async function holdSiteAsDaemon(options: DaemonOptions): Promise<HeldSite> {
  const { directory, config, log, signal } = options
  const site = config.site.name
  const { afterSeconds } = config.failover
  if (afterSeconds === 'off') return holdStoppedSite(directory, site, options)
  await requireLeaderDirectory(options)
  let counter = 0
  const announce = (): void => {
    counter += 1
    try {
      writeStandby(directory, {
        machine: ownMachine(),
        version,
        counter,
        pid: process.pid,
        configDigest: configDigest(join(directory, configFileName)),
      })
    } catch (error) {
      log.warn(`cannot write the standby's status: ${messageOf(error)}`)
    }
  }
  let announcing: { stop(): void } | undefined
  try {
    return await holdByToken(directory, log, {
      site,
      afterSeconds,
      ifLed: 'wait',
      signal,
      onWait({ holder }) {
        if (announcing) return
        announcing = clock.every(standbyWriteMs, announce)
        announce()
        options.onStandby?.(holderProcess(holder).machine)
      },
    })
  } finally {
    announcing?.stop()
  }
}

/** Returns whether a directory has been used with failover, even if `leader/` was lost since. */
export function usesFailover(directory: string): boolean {
  // A listing is revalidated with the file server, whereas a failed lookup may come from a cache.
  return readdirSync(directory).some(
    (name) => name === leaderDirectory || (generationOf(name) ?? 0) > 0,
  )
}

export function heldByLock(directory: string, lock: Lock, log = commandLog): HeldSite {
  return {
    leadership: undefined,
    database: databaseName,
    ownDatabase: databaseName,
    async openStore(options = {}) {
      const opened = await openDatabase(join(directory, databaseName), options)
      return (await upgrader({ directory, database: databaseName, log }, options)(opened)).store
    },
    adopt: () => Promise.resolve(),
    markRecovered() {},
    release: () => lock.release(),
  }
}

function upgrader(
  site: { readonly directory: string; readonly database: string; readonly log: FailoverLog },
  { asFound, onProgress, signal }: StoreOptions,
): (opened: OpenedDatabase) => Promise<OpenedDatabase> {
  return async (opened) =>
    asFound ? opened : await upgradeDatabase(opened, { ...site, onProgress, signal })
}

async function holdByToken(
  directory: string,
  log: FailoverLog,
  options: Omit<TakeOptions, 'holder'>,
): Promise<HeldSite> {
  const ports = systemPorts(directory, log)
  if (!(await ports.list('.')).includes(leaderDirectory)) throw missingToken()
  const machine = ownMachine()
  const holder = formatHolder({ machine, pid: process.pid }, toHex(entropy.randomBytes(6)))
  let lastHolder: string | undefined
  const token = await takeToken(ports, {
    ...options,
    holder,
    onWait(held) {
      lastHolder = held.holder
      options.onWait?.(held)
    },
  })
  const { previous } = token
  const takeover: Takeover | undefined =
    lastHolder === undefined
      ? undefined
      : {
          epochMs: clock.now(),
          from: holderProcess(lastHolder).machine,
          cause: previous.holder === free ? 'stopped' : 'silent',
        }
  const { generation } = token.current()
  // A free token whose generation has no database was left by a takeover that failed.
  let wasAbandoned = previous.holder !== free || previous.database !== previous.generation
  const marker = join(directory, forcedName)
  try {
    if (wasAbandoned) replaceFile(marker, '', 0o600)
    else wasAbandoned = (await ports.list('.')).includes(forcedName)
  } catch (cause) {
    token.release()
    throw new Problem('system', `cannot use ${marker}: ${messageOf(cause)}`, cause)
  }
  return {
    leadership: { generation, machine, wasAbandoned, takeover },
    database: databaseOf(previous.database),
    ownDatabase: databaseOf(generation),
    openStore: (given = {}) =>
      openGeneration(ports, token, {
        ...given,
        upgrade: upgrader({ directory, database: databaseOf(generation), log }, given),
      }),
    adopt: (commits) => adoptDatabase(ports, token, commits),
    markRecovered: () => rmSync(marker, { force: true }),
    release: () => token.release(),
  }
}

/** Returns the lock, or undefined if the directory is used through the leader token. */
function lockUnlessLed(directory: string): Lock | undefined {
  if (usesFailover(directory)) return undefined
  const lock = acquireLock(directory)
  // The previous holder of the lock may have created `leader/` since the first check.
  if (!usesFailover(directory)) return lock
  lock.release()
  return undefined
}

async function requireLeaderDirectory({ directory, signal }: DaemonOptions): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      const lock = lockUnlessLed(directory)
      if (lock) await createLeaderDirectory(directory).finally(() => lock.release())
      return
    } catch (error) {
      if (codeOf(error) !== 'locked' || attempt === creationAttemptsMax) throw error
      await clock.sleep(creationRetryMs, signal)
    }
  }
}

async function createLeaderDirectory(directory: string): Promise<void> {
  // This completes an interrupted open, and rejects a damaged database before anything changes.
  await (await openStore(join(directory, databaseName))).close()
  const prepared = join(directory, `.${leaderDirectory}.new`)
  try {
    rmSync(prepared, { recursive: true, force: true })
    mkdirSync(prepared, { mode: 0o700 })
    createFile(join(prepared, formatToken(firstToken)), '', 0o600)
    renameSync(prepared, join(directory, leaderDirectory))
    syncDirectory(directory)
  } catch (cause) {
    const path = join(directory, leaderDirectory)
    throw new Problem('system', `cannot create ${path}: ${messageOf(cause)}`, cause)
  }
}

function ownMachine(): string {
  return machineLabel(hostname())
}

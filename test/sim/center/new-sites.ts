// Opens a simulated federation of newly initialized sites, and measures it from outside: task
// starts, calls for bids, bytes written and CPU time. Nothing here depends on how the core decides,
// so that the same code can measure another commit.

import { parseConfig } from '../../../node/config/config.ts'
import { settingsOf, type Settings } from '../../../node/config/settings.ts'
import { configText } from '../../../node/config/text.ts'
import { jobDefaults } from '../../../protocol/scripts/job-document.ts'
import type { Disk } from '../site/disk.ts'
import { openFederation, zeroEpochMs, type Federation, type Site } from '../swf/federation.ts'

export interface RunOptions {
  readonly seed: number
  /** Each scenario defines its unit. */
  readonly size: number
  /** The run stops once it has used this much CPU time, and reports what it has seen. */
  readonly cpuSecondsMax: number
}

export interface NewSites extends Federation {
  readonly settings: Settings
  /** Calls for bids to other sites so far. A gossiped call counts once. */
  readonly calls: () => number
  /** Keys and values that a site has written to its database so far. */
  readonly bytesWritten: (site: number) => number
  /** Virtual time, on the scale of `submitMs`. */
  readonly nowMs: () => number
  /**
   * Runs until `isDone`, which is checked every virtual second. Returns false if `untilMs` or the
   * limit of CPU time comes first.
   */
  readonly run: (isDone: () => boolean, untilMs: number) => boolean
  /** Returns false if the limit of CPU time comes first. */
  readonly runTo: (untilMs: number) => boolean
}

export const minuteMs = 60_000
export const hourMs = 3_600_000

/** Returns the CPU time of this process. */
export function cpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

/** `set` has config keys with TOML values, as for `gridnode init --set`. */
export function openNewSites(
  sites: readonly Site[],
  { seed, cpuSecondsMax }: RunOptions,
  set: Readonly<Record<string, string>> = {},
): NewSites {
  const cpuSecondsEnd = cpuSeconds() + cpuSecondsMax
  const settings = initialSettings({ 'credit.require_approval': 'false', ...set })
  let calls = 0
  const federation = openFederation(sites, {
    seed,
    settings,
    queueAheadPermille: settings.market.queueAheadPermille,
    policy: jobDefaults.policy,
    isLong: true,
    hasGates: true,
    sent(kind) {
      if (kind === 'announce' || kind === 'announcements') calls++
    },
  })
  const { time, machines } = federation
  const meters = machines.map(({ disk }) => meterWrites(disk))
  const nowMs = (): number => time.now() - zeroEpochMs
  const run: NewSites['run'] = (isDone, untilMs) => {
    for (let step = 1; !isDone(); step++) {
      // Reading the CPU time costs more than an idle second does.
      if (nowMs() >= untilMs || (step % 100 === 0 && cpuSeconds() > cpuSecondsEnd)) return false
      time.runUntil(zeroEpochMs + Math.min(untilMs, nowMs() + 1_000))
    }
    return true
  }
  return {
    ...federation,
    settings,
    calls: () => calls,
    bytesWritten: (site) => meters[site]!(),
    nowMs,
    run,
    runTo: (untilMs) => run(() => nowMs() >= untilMs, untilMs),
  }
}

/** A new site runs no guests until its administrator has chosen an account for them. */
function initialSettings(set: Readonly<Record<string, string>>): Settings {
  const machine = { cores: 1, memoryBytes: 2 ** 30 }
  const text = configText(
    {
      site: 'site.example',
      listen: ['/ip4/127.0.0.1/tcp/0'],
      scheduler: 'slurm',
      set: { 'accounts.shared': 'true', ...set },
    },
    machine,
  )
  // The attributes describe the machine that runs the simulation, and must not affect its results.
  return { ...settingsOf(parseConfig(text, 'the initial config', machine)), attributes: [] }
}

function meterWrites(disk: Disk): () => number {
  let bytes = 0
  const commit = disk.commit.bind(disk)
  disk.commit = (writes, done) =>
    commit(writes, (failure) => {
      for (const { table, key } of writes) {
        bytes += key.length + (disk.records(table).get(key)?.length ?? 0)
      }
      done(failure)
    })
  return () => bytes
}

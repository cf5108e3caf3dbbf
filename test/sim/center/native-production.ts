// Replays a mixed workload through the production loop. Each grid job has an agent and its hand-over.

import { applyWrites, draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { openNativeUsers, type Way } from '../native/native-users.ts'
import { seededRandom } from '../random.ts'
import { crash, type Machine } from '../site/machine.ts'
import { outage, zeroEpochMs, type Started } from '../swf/federation.ts'
import type { TraceJob } from '../swf/workload.ts'
import type { MixedLoad, Replay } from './native-replay.ts'
import { hourMs, minuteMs, openNewSites, type NewSites, type RunOptions } from './new-sites.ts'

const stagingMs = [5_000, 60_000] as const
/** The daemons run from this long before the first grid job until this long after the last start. */
const marginMs = 10 * minuteMs

/** `set` has config keys. Throws if a job starts twice. */
export function replayProduction(
  { workloads, gridJobs, guests, untilMs }: MixedLoad,
  options: RunOptions,
  set: Readonly<Record<string, string>>,
  way: Way = 'native',
): Replay & { readonly sites: NewSites } {
  const sites = openNewSites(
    workloads.map(({ processors }) => ({
      processors,
      guests,
      testsRequests: true,
      reservesForAll: true,
    })),
    options,
    set,
  )
  const { time, machines } = sites
  const starts = new Map<TraceJob, { startMs: number; at: number }>()
  const natives = openNativeUsers(sites, { seed: options.seed, isLazy: true })
  const started = (): Started[] => [...natives.startedElsewhere(), ...natives.startedAtHome]
  const submitNative = (job: TraceJob): void =>
    void machines[job.site]!.scheduler.submitNative({ ...job, guest: false }, () => {
      starts.set(job, { startMs: sites.nowMs(), at: job.site })
      return job.runMs
    })
  for (const job of workloads.flatMap(({ jobs }) => jobs)) {
    if (gridJobs.has(job)) natives.submit(job, way)
    else time.after(job.submitMs, () => submitNative(job))
  }
  const runWithoutDaemons = (toMs: number): void => {
    for (const machine of machines) crash(machine, outage)
    natives.stop()
    time.runUntil(zeroEpochMs + toMs)
  }

  runWithoutDaemons(Math.min(...[...gridJobs].map(({ submitMs }) => submitMs)) - marginMs)
  for (const machine of machines) {
    sites.start(machine)
    delayStaging(machine, options.seed)
    postponeTimers(machine)
  }
  const isComplete = sites.run(
    () => sites.started.length + natives.startedAtHome.length >= gridJobs.size,
    untilMs,
  )
  if (isComplete && sites.runTo(sites.nowMs() + marginMs)) runWithoutDaemons(untilMs)
  for (const { job, startMs, at } of started()) {
    if (starts.has(job)) throw new Error(`a job started twice: ${JSON.stringify(job)}`)
    starts.set(job, { startMs, at })
  }
  return { starts, untilMs: sites.nowMs(), sites }
}

/**
 * Two timers would take most of the CPU time: the directory exchange, which repairs lost gossip, and
 * the renewal of contracts that have no idle slot. They fire hourly instead of every 15 and 30 s.
 */
function postponeTimers(machine: Machine): void {
  if (!machine.process) return
  const { tables } = machine.process.loop
  const { time } = machine.world
  const view = draft<CoreTables>(tables)
  const busy = [...view.entries('hostContracts')]
    .filter(([, { outstanding, kept }]) => outstanding > 0 && kept <= outstanding)
    .map(([id]) => `idle/${id}`)
  const value = Math.ceil(time.now() / hourMs) * hourMs
  const writes = ['exchange/', ...busy]
    .filter((key) => (view.get('timers', key) ?? value) < value)
    .map((key) => ({ table: 'timers', key, value }))
  applyWrites(tables, writes, new Set())
  time.after(minuteMs, () => postponeTimers(machine))
}

/** Adds the transfer of a guest's inputs. It wraps the loop, so that it works with any commit. */
function delayStaging({ process, identity, world }: Machine, seed: number): void {
  const { loop } = process!
  const push = loop.push.bind(loop)
  const random = seededRandom(seed, `staging ${identity.site}`)
  loop.push = (event) => {
    if (event.kind !== 'trancheStaged') return push(event)
    const tranche = loop.tables.get('hostTranches')?.get(event.tranche)
    const isOwn = (tranche as CoreTables['hostTranches'] | undefined)?.home === identity.site
    world.time.after(isOwn ? 0 : random.between(...stagingMs), () => push(event))
  }
}

// Replays a workload of which most jobs are native: they go directly to their site's scheduler. The
// others, the grid jobs, also have an agent and the production hand-over, or go through a model
// without daemons.

import { applyWrites, draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { openNativeUsers } from '../native/native-users.ts'
import { seededRandom } from '../random.ts'
import { crash, type Machine } from '../site/machine.ts'
import { easyScheduler, type GuestOrder } from '../swf/easy-scheduler.ts'
import { outage, zeroEpochMs, type Started } from '../swf/federation.ts'
import type { TraceJob, Workload } from '../swf/workload.ts'
import { virtualTime } from '../virtual-time.ts'
import { hourMs, minuteMs, openNewSites, type NewSites, type RunOptions } from './new-sites.ts'

export interface MixedLoad {
  readonly workloads: readonly Pick<Workload, 'processors' | 'jobs'>[]
  readonly gridJobs: ReadonlySet<TraceJob>
  readonly guests: GuestOrder
  readonly untilMs: number
}

export interface Replay {
  /** It lacks the jobs that have not started by `untilMs`. */
  readonly starts: ReadonlyMap<TraceJob, { readonly startMs: number; readonly at: number }>
  readonly untilMs: number
}

const stagingMs = [5_000, 60_000] as const
/** The daemons run from this long before the first grid job until this long after the last start. */
const marginMs = 10 * minuteMs

/** `everywhere` is the ideal: a job queues at all sites, and the losers vanish at no cost. */
export function replayModel(load: MixedLoad, model: 'at home' | 'everywhere'): Replay {
  const { workloads, gridJobs, guests, untilMs } = load
  const time = virtualTime(0)
  const starts = new Map<TraceJob, { startMs: number; at: number }>()
  const unused = { runMs: () => 0, started: () => undefined, ended: () => undefined }
  const schedulers = workloads.map(({ processors: cores }) => {
    const size = { cores, memoryMib: cores * 1_024, walltimeSecondsMax: Infinity }
    return easyScheduler({ ...unused, time, size, guests, reservesForAll: true })
  })
  const submit = (job: TraceJob): void => {
    const hosts = model === 'everywhere' && gridJobs.has(job) ? workloads.keys() : []
    const cancels: (() => void)[] = []
    for (const at of new Set([job.site, ...hosts])) {
      if (starts.has(job) || job.cores > workloads[at]!.processors) continue
      const run = (): number => {
        if (starts.has(job)) return 0
        starts.set(job, { startMs: time.now(), at })
        time.after(0, () => cancels.forEach((cancel) => cancel()))
        return job.runMs
      }
      cancels.push(schedulers[at]!.submitNative({ ...job, guest: at !== job.site }, run))
    }
  }
  for (const job of workloads.flatMap(({ jobs }) => jobs)) {
    time.after(job.submitMs, () => submit(job))
  }
  time.runUntil(untilMs)
  return { starts, untilMs }
}

/** `set` has config keys. Throws if a job starts twice. */
export function replayProduction(
  { workloads, gridJobs, guests, untilMs }: MixedLoad,
  options: RunOptions,
  set: Readonly<Record<string, string>>,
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
  const started = (): Started[] => [...sites.started, ...natives.startedAtHome]
  const submitNative = (job: TraceJob): void =>
    void machines[job.site]!.scheduler.submitNative({ ...job, guest: false }, () => {
      starts.set(job, { startMs: sites.nowMs(), at: job.site })
      return job.runMs
    })
  for (const job of workloads.flatMap(({ jobs }) => jobs)) {
    if (gridJobs.has(job)) natives.submit(job)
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

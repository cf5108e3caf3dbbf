// Runs the loops of the overflow service. They are separate, so that a long queue or a slow file
// system does not delay a job whose copy waits at its gate.

import { chmodSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { printable } from '../../../protocol/base/printable.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import { proxyPartitionOf } from '../settings.ts'
import { proxyNodeOf } from '../setup/layout.ts'
import { readSlurmConf } from '../setup/slurm-conf.ts'
import { livePartitions } from '../setup/slurm-programs.ts'
import { isOverflowPartition } from '../slurm-job.ts'
import { openAgents } from './agents.ts'
import { openBilling } from './billing.ts'
import { changeJobs } from './changes.ts'
import { openComments } from './comments.ts'
import { openConsent } from './consent.ts'
import { openRunReports } from './gain.ts'
import { restoreLimits } from './limits.ts'
import { openListing } from './listing.ts'
import { isAway, writeGrants } from './moves.ts'
import { scontrol } from './slurm.ts'
import { openRecords, type Cluster, type Service, type ServiceParts } from './state.ts'
import { statusFile, type ServiceStatus } from './status.ts'
import { reportStays } from './stays.ts'
import { openUnblocking } from './unblock.ts'
import { openWatch } from './watch.ts'

const pauseMs = {
  prompt: 100,
  watch: 500,
  billing: 1_000,
  comments: 1_000,
  routine: 2_000,
  stays: 10_000,
  cluster: 30_000,
} as const
const problemMs = 120_000
const problemsMax = 64

/** Runs until `signal` is aborted. */
export async function runLoops(parts: ServiceParts): Promise<void> {
  const { paths, signal, log, market } = parts
  for (const [path, mode] of [
    [join(paths.state, 'service'), 0o755],
    [join(paths.run, 'recorded'), 0o711],
    [join(paths.run, 'listed'), 0o711],
  ] as const) {
    mkdirSync(path, { recursive: true, mode: 0o755 })
    chmodSync(path, mode)
  }
  const problems = new Map<string, { text: string; atMs: number; isRepeated: boolean }>()
  let [hasSlurm, openCores] = [false, 0]
  let changing: Promise<unknown> = Promise.resolve()
  const service: Service = {
    ...parts,
    records: openRecords(parts),
    queue: { at: 0, atMs: -Infinity, jobs: [], ties: new Map(), hasNews: false },
    cluster: {
      config: '',
      partitions: [],
      isOpen: false,
      hasOwnLimits: false,
      limitedPartitions: [],
      isShared: false,
    },
    touched: new Map(),
    listed: new Map(),
    isListing: false,
    isOpen: false,
    agentFaults: new Map(),
    hasDaemon: false,
    exclusively: (action) => (changing = changing.then(action, action)),
    async attempt(what, action) {
      try {
        await action()
        problems.delete(what)
        return true
      } catch (error) {
        const text = shortLine(`cannot ${what}: ${messageOf(error)}`)
        if (problems.get(what)?.text !== text) log(text)
        // A single failure is usually a job that has just started or ended.
        problems.set(what, { text, atMs: clock.monotonicMs(), isRepeated: problems.has(what) })
        return false
      }
    },
  }
  const publish = (state: ServiceStatus['state']): void => {
    const status: ServiceStatus = {
      updatedEpochMs: clock.systemNow(),
      state,
      openCores: state === 'open' ? openCores : 0,
      proxies: [...service.records.proxies.values()].filter(isAway).length,
      problems: [...problems.values()]
        .filter(({ atMs, isRepeated }) => isRepeated && atMs + problemMs > clock.monotonicMs())
        .map(({ text }) => text)
        .slice(0, problemsMax),
    }
    replaceFile(statusFile(paths.run), JSON.stringify(status), 0o644)
  }
  const repeat = async (what: string, ms: number, action: () => Promise<void>): Promise<void> => {
    while (!signal.aborted) {
      const isDone = await service.attempt(what, action)
      await clock.sleep(isDone ? ms : pauseMs.routine, signal).catch(() => {})
    }
  }
  const withSlurm = (action: () => Promise<void>) => async (): Promise<void> => {
    if (service.cluster.config !== '') await action()
  }
  const consent = openConsent(service)
  writeGrants(service)
  await Promise.all([
    repeat("read Slurm's settings", pauseMs.cluster, async () => {
      service.cluster = await readCluster(service).catch((error: unknown) => {
        hasSlurm = false
        throw error
      })
      hasSlurm = true
    }),
    repeat('write its status', pauseMs.routine, async () => {
      service.hasDaemon = await service.attempt('read the offers', async () => {
        openCores = await market.freeCores()
      })
      if (hasSlurm && service.hasDaemon) publish(openCores > 0 ? 'open' : 'full')
      else publish(hasSlurm ? 'no_daemon' : 'no_slurm')
    }),
    repeat('follow the proxies', pauseMs.watch, withSlurm(openWatch(service))),
    repeat('list the waiting jobs', pauseMs.prompt, openListing(service, consent)),
    repeat('comment on the waiting jobs', pauseMs.comments, openComments(service, consent)),
    repeat('report why jobs stay', pauseMs.stays, () => reportStays(service, consent)),
    repeat('report the runs', pauseMs.stays, openRunReports(service)),
    repeat('start the agents', pauseMs.watch, openAgents(service)),
    repeat(
      'change jobs for their owners',
      pauseMs.prompt,
      withSlurm(() => changeJobs(service, consent)),
    ),
    repeat('restore time limits', pauseMs.routine, () => restoreLimits(service)),
    repeat('correct the billing of jobs', pauseMs.billing, openBilling(service)),
    repeat('unblock the partition', pauseMs.cluster, openUnblocking(service)),
  ])
  publish('stopped')
}

async function readCluster({ settings }: Service): Promise<Cluster> {
  const all = await livePartitions(settings)
  const hasQos = (one: (typeof all)[number]): boolean => !/^(N\/A|)$/.test(one.get('qos') ?? '')
  const partitions = all.filter((one) =>
    isOverflowPartition(one.get('partitionname')!, settings.partition),
  )
  if (partitions.length === 0) throw new Error(`slurmctld has no partition ${settings.partition}`)
  const [consent, proxies] = [settings.partition, proxyPartitionOf(settings)].map((name) =>
    partitions.find((one) => one.get('partitionname') === name),
  )
  // [PROXY-10] Administrators often set all partitions up after maintenance. In the steady state
  // nothing is changed, because each change of a partition aborts a backfill cycle.
  const closed = { UP: 'DOWN', DRAIN: 'INACTIVE' }[consent?.get('state') ?? '']
  if (closed)
    await scontrol(settings, 'update', `PartitionName=${settings.partition}`, `State=${closed}`)
  const node = proxyNodeOf(settings, readSlurmConf(settings.slurmConf))
  return {
    config: await scontrol(settings, 'show', 'config'),
    partitions,
    isOpen: proxies?.get('state') === 'UP' && (closed ?? consent?.get('state')) !== 'INACTIVE',
    hasOwnLimits: proxies !== undefined && hasQos(proxies),
    limitedPartitions: all.filter(hasQos).map((one) => one.get('partitionname')!),
    isShared: node?.isShared === true && node.gpus === 0,
  }
}

/** Messages may contain text from the daemon. */
export function shortLine(text: string): string {
  return printable(text.slice(0, 500).replaceAll('\n', ' '))
}

// Runs the loops of the overflow service: admission, the watch over proxies, and automatic overflow.
// They are separate, so that a slow quote or a long queue cannot keep admission open.

import { chmodSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { printable } from '../../../protocol/base/printable.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import { openAutomatic, withdraw } from './automatic.ts'
import { changeJobs } from './changes.ts'
import { closeGate, openCoresOf, readNodes, setGate, sum } from './gate.ts'
import { restoreLimits } from './limits.ts'
import { openRecords, type Service, type ServiceParts } from './state.ts'
import { statusFile, type ServiceStatus } from './status.ts'
import { openUnblocking } from './unblock.ts'
import { openWatch } from './watch.ts'

const pauseMs = {
  admission: 500,
  watch: 500,
  changes: 200,
  automatic: 2_000,
  failure: 2_000,
} as const
/** Admission is compared with Slurm's state this often, even if nothing seems to have changed. */
const refreshMs = 5_000
const problemMs = 120_000

/** Runs until `signal` is aborted, and then closes admission. */
export async function runLoops(parts: ServiceParts): Promise<void> {
  const { settings, paths, signal, log } = parts
  for (const [path, mode] of [
    [join(paths.state, 'service'), 0o755],
    [join(paths.run, 'recorded'), 0o711],
  ] as const) {
    mkdirSync(path, { recursive: true, mode: 0o755 })
    chmodSync(path, mode)
  }
  const problems = new Map<string, { text: string; atMs: number; isRepeated: boolean }>()
  const service: Service = {
    ...parts,
    records: openRecords(parts),
    queue: { at: 0, jobs: [], ties: new Map(), waiting: [] },
    running: { proxies: 0, cores: 0, settledCores: 0 },
    sites: new Map(),
    openCores: 0,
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
      openCores: service.openCores,
      proxies: service.running.proxies,
      problems: [...problems.values()]
        .filter(({ atMs, isRepeated }) => isRepeated && atMs + problemMs > clock.monotonicMs())
        .map(({ text }) => text),
    }
    replaceFile(statusFile(paths.run), JSON.stringify(status), 0o644)
  }
  const repeat = async (what: string, ms: number, action: () => Promise<void>): Promise<void> => {
    while (!signal.aborted) {
      const isDone = await service.attempt(what, action)
      await clock.sleep(isDone ? ms : pauseMs.failure, signal).catch(() => {})
    }
  }
  await Promise.all([
    repeat('write its status', pauseMs.admission, openAdmission(service, publish)).then(() =>
      service.attempt('close admission', () => closeGate(settings)),
    ),
    repeat('follow the proxies', pauseMs.watch, openWatch(service)),
    repeat('change jobs for their owners', pauseMs.changes, () => changeJobs(service)),
    repeat('restore time limits', pauseMs.automatic, () => restoreLimits(service)),
    repeat('unblock the partition', refreshMs, openUnblocking(service)),
    repeat('move jobs', pauseMs.automatic, openAutomatic(service)),
  ])
  await service.attempt('withdraw a job', async () => {
    for (const move of service.records.moves) await withdraw(service, move)
  })
  service.openCores = 0
  publish('stopped')
}

/** [ADMIT-2] Returns the function that makes one pass. */
function openAdmission(
  service: Service,
  publish: (state: ServiceStatus['state']) => void,
): () => Promise<void> {
  const { settings, market } = service
  let last = { inputs: '', dueMs: 0 }
  let settledBefore = 0
  return async () => {
    const { running, queue } = service
    // An offer may arrive after the report that a job runs.
    const settledCores = Math.min(settledBefore, running.settledCores)
    settledBefore = running.settledCores
    const hasDaemon = await service.attempt('read the offers', async () => {
      service.sites = await market.freeCores()
    })
    if (!hasDaemon) service.sites = new Map()
    const demand = { freeCores: [...service.sites.values()], settledCores, waiting: queue.waiting }
    const inputs = JSON.stringify([demand, running, hasDaemon])
    if (inputs === last.inputs && clock.monotonicMs() < last.dueMs) return
    let isSteady = false
    const hasSlurm = await service.attempt('set admission', async () => {
      const nodes = await readNodes(settings)
      const unknownCores = sum(nodes.map((node) => node.coresAllocated)) - running.cores
      const proxiesLeft = settings.proxiesMax - running.proxies - Math.max(0, unknownCores)
      const open = openCoresOf(nodes, { ...demand, proxiesLeft })
      await setGate(settings, nodes, open)
      service.openCores = sum(open)
      isSteady = unknownCores === 0 && nodes.every((node) => node.isUp)
    })
    if (!hasSlurm) service.openCores = 0
    last = { inputs, dueMs: clock.monotonicMs() + (isSteady ? refreshMs : 1_000) }
    if (hasSlurm && hasDaemon) publish(service.openCores > 0 ? 'open' : 'full')
    else publish(hasSlurm ? 'no_daemon' : 'no_slurm')
  }
}

/** Messages may contain text from the daemon. */
export function shortLine(text: string): string {
  return printable(text.slice(0, 500).replaceAll('\n', ' '))
}

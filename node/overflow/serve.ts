// Runs root's service on the proxy machine: the proxy nodes and the admission loop. It follows changes
// to the settings, and ends when they are removed.

import { clock } from '../system/clock.ts'
import { openMarket, type Daemon } from './service/market.ts'
import { runLoops, shortLine } from './service/run.ts'
import { overflowPaths, readSettings, type OverflowSettings } from './settings.ts'
import { superviseNodes, watch } from './setup/supervise.ts'

interface Surroundings {
  readonly signal: AbortSignal
  /** Returns a client for the daemon of a data directory. */
  connect(directory: string): Daemon
  log(line: string): void
}

const pollMs = 500

/** Runs until `signal` is aborted, and then closes admission. */
export async function runOverflow(surroundings: Surroundings): Promise<void> {
  const { signal } = surroundings
  while (!signal.aborted) {
    const isCurrent = watch([overflowPaths.settings])
    const settings = readSettings()
    if (!settings) break
    await serveWhile(surroundings, settings, () => isCurrent() && !signal.aborted)
  }
}

async function serveWhile(
  { connect, log }: Surroundings,
  settings: OverflowSettings,
  holds: () => boolean,
): Promise<void> {
  const [admission, nodes] = [new AbortController(), new AbortController()]
  const timer = clock.every(pollMs, () => holds() || admission.abort())
  // Admission closes first, so that Slurm sends no job to a node that is stopping.
  const results = await Promise.allSettled([
    runLoops({
      settings,
      signal: admission.signal,
      paths: overflowPaths,
      mayLeave: () => true,
      market: openMarket(connect(settings.directory), admission.signal),
      log: (line) => log(shortLine(line)),
    }).finally(() => nodes.abort()),
    superviseNodes(log, settings, nodes.signal).finally(() => admission.abort()),
  ])
  timer.stop()
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

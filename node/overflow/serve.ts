// Runs root's service on the proxy machine: the proxy nodes, the self-test and the loops that move jobs.
// It follows changes to the settings, and ends when they are removed.

import { clock } from '../system/clock.ts'
import { openMarket, type Daemon } from './service/market.ts'
import { runLoops, shortLine } from './service/run.ts'
import { overflowPaths, readSettings, type OverflowSettings } from './settings.ts'
import { openSelfTest } from './setup/self-test/loop.ts'
import { superviseNodes, watch } from './setup/supervise.ts'

interface Surroundings {
  readonly signal: AbortSignal
  /** Returns a client for the daemon of a data directory. */
  connect(directory: string): Daemon
  log(line: string): void
}

const pollMs = 500

/** Runs until `signal` is aborted. */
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
  const [testing, moving, nodes] = [
    new AbortController(),
    new AbortController(),
    new AbortController(),
  ]
  const timer = clock.every(pollMs, () => holds() || testing.abort())
  const shared = { settings, log: (line: string) => log(shortLine(line)) }
  const selfTest = openSelfTest({ ...shared, signal: testing.signal })
  // They stop in this order, because each needs the next.
  const results = await Promise.allSettled([
    selfTest.run().finally(() => moving.abort()),
    runLoops({
      ...shared,
      signal: moving.signal,
      paths: overflowPaths,
      mayLeave: selfTest.mayLeave,
      market: openMarket(connect(settings.directory), moving.signal),
    }).finally(() => nodes.abort()),
    superviseNodes(log, settings, nodes.signal).finally(() => testing.abort()),
  ])
  timer.stop()
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

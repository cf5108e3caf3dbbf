// `gridnode overflow serve`: root's service on the proxy machine, which runs the proxy nodes and the
// admission loop. It follows changes to the settings, and exits when they are removed.

import { chmodSync, mkdirSync } from 'node:fs'
import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { lock } from '../../base/lock-file.ts'
import { runService } from '../service/run.ts'
import { overflowPaths, readSettings, type OverflowSettings } from '../settings.ts'
import { requireRoot, requireTrusted } from './root-files.ts'
import { superviseNodes, watch } from './supervise.ts'
import { serviceLock } from './unit.ts'

const pollMs = 500

export async function serve(context: Context): Promise<number> {
  const { terminal } = context
  requireRoot('serve')
  for (const path of Object.values(overflowPaths)) requireTrusted(path)
  if (!readSettings())
    throw failure('not_set_up', "overflow is not set up; run 'gridnode overflow setup'")
  mkdirSync(overflowPaths.run, { recursive: true })
  const release = await lock(serviceLock, terminal, 0)
  if (!release) throw failure('running', 'the overflow service is already running')
  // `gridnode health` reads the lock under any account.
  chmodSync(serviceLock, 0o755)
  const stop = new AbortController()
  const undo = terminal.onStop(() => stop.abort())
  try {
    while (!stop.signal.aborted) {
      const isCurrent = watch([overflowPaths.settings])
      const settings = readSettings()
      if (!settings) break
      await serveWhile(context, settings, () => isCurrent() && !stop.signal.aborted)
    }
    return exitCodes.done
  } finally {
    undo()
    release()
  }
}

async function serveWhile(
  context: Context,
  settings: OverflowSettings,
  holds: () => boolean,
): Promise<void> {
  const [admission, nodes] = [new AbortController(), new AbortController()]
  const timer = setInterval(() => holds() || admission.abort(), pollMs)
  // Admission closes first, so that Slurm sends no job to a node that is stopping.
  const results = await Promise.allSettled([
    runService(context, settings, admission.signal).finally(() => nodes.abort()),
    superviseNodes(context.terminal, settings, nodes.signal).finally(() => admission.abort()),
  ])
  clearInterval(timer)
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

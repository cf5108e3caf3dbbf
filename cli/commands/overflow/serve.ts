// `gridnode overflow serve`: runs root's service on the proxy machine, at most once.

import { chmodSync, mkdirSync } from 'node:fs'
import { runOverflow } from '../../../node/overflow/serve.ts'
import { overflowPaths, readSettings } from '../../../node/overflow/settings.ts'
import { requireRoot, requireTrusted } from '../../../node/overflow/setup/root-files.ts'
import { serviceLock } from '../../../node/overflow/setup/unit.ts'
import { openClient } from '../../base/client.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { lock } from '../../base/lock-file.ts'
import { outliveOutput } from '../../base/terminal.ts'

export async function serve(context: Context): Promise<number> {
  outliveOutput()
  const { terminal } = context
  requireRoot('serve')
  for (const path of Object.values(overflowPaths)) requireTrusted(path)
  const migration = await import('../../../node/overflow/migrate.ts')
  migration.migrateOverflowSettings()
  const settings = readSettings()
  if (!settings)
    throw failure('not_set_up', "overflow is not set up; run 'gridnode overflow setup'")
  mkdirSync(overflowPaths.run, { recursive: true })
  const release = await lock(serviceLock, terminal, 0)
  if (!release) throw failure('running', 'the overflow service is already running')
  // `gridnode health` reads the lock under any account.
  chmodSync(serviceLock, 0o755)
  const stop = new AbortController()
  const undo = terminal.onStop(() => stop.abort())
  const { signal } = stop
  const log = (line: string): void => void terminal.err.write(`${line}\n`).catch(() => {})
  try {
    await migration.migrateOverflowRecords({ ...settings, signal }, log)
    // This client has no key, and writes no file at the daemon's request.
    await runOverflow({ signal, connect: openClient, log })
    return exitCodes.done
  } finally {
    undo()
    release()
  }
}

// Warns at the laptop when a personal site lacks disk space, because no administrator reads its health.

import { statfs } from 'node:fs/promises'
import type { Context } from '../../../../base/command.ts'
import { messageOf } from '../../../../base/failure.ts'
import type { Laptop } from './laptop.ts'

/** The largest reserve that the daemon keeps on a disk. */
const reserveMib = 256
const everyMs = 30_000

export async function watchSpace(
  context: Context,
  { wire }: Laptop,
  signal: AbortSignal,
): Promise<void> {
  for (let wasShort = false; !signal.aborted;) {
    const message = await shortage(context).catch(
      (error: unknown) => `cannot check the disk space: ${messageOf(error)}`,
    )
    if (message && !wasShort && !signal.aborted)
      wire.send({ kind: 'progress', message, isWarning: true })
    wasShort = message !== undefined
    await context.terminal.sleep(everyMs, signal).catch(() => undefined)
  }
}

async function shortage({ directory, client }: Context): Promise<string | undefined> {
  const { bavail, bsize } = await statfs(directory)
  if (bavail * bsize < reserveMib * 2 ** 20)
    return `jobs and results may wait until ${directory} has ${reserveMib} MiB of free space; delete some of your files`
  const { findings } = await client().call('GET /v1/health')
  const found = findings.find(({ check }) => check === 'spool')
  return found && `${found.text}; ${found.todo}`
}

// Records the gain of a site of the state machine's tests, in a directory of its own.

import { openGainRecords } from '../../../node/home/gain/gain-records.ts'
import type { Context } from '../../harness.ts'
import type { Site, World } from '../../protocol/machine/pair.ts'

/** Slurm's job 999 is a native one. */
export function recordGain(ctx: Context, world: World, site: Site, directory = ctx.tmp()) {
  const warnings: string[] = []
  const gain = openGainRecords({
    directory,
    tables: site.tables,
    site: site.name,
    logger: { warn: (text) => void warnings.push(text) },
    testName: 'self-test',
    isNative: async ({ arrayId }) => arrayId === 999,
    now: () => world.nowMs,
  })
  ctx.after(() => gain.stop())
  site.writing = gain.writing
  const read = (user?: string) => gain.read({ fromEpochMs: 0, untilEpochMs: world.nowMs, user })
  /** Omits the zeros. */
  const total = async (user?: string) =>
    Object.fromEntries(Object.entries((await read(user)).total).filter(([, sum]) => sum !== 0))
  return { gain, directory, warnings, read, total }
}

// Tests when the service undoes the move of a job whose proxy it has not seen.

import { readFileSync, writeFileSync } from 'node:fs'
import { follow } from '../../../node/overflow/service/follow.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { queued } from './queue-rows.ts'

const t = suite('overflow: jobs without a proxy')

async function assertWaitsAfterRestart(ctx: Context, restarts: number): Promise<void> {
  const bin = ctx.tmp()
  const job = { ...queued({ Partition: 'grid-proxy' }), restarts }
  const record = { id: job.id, restarts: 0, limitMinutes: 30, homes: ['main'], moved: 1_000 }
  const service = {
    settings: {
      partition: 'grid',
      searchPath: `${bin}:/usr/bin:/bin`,
      slurmConf: `${bin}/slurm.conf`,
    },
    records: { proxies: new Map([[job.id, record]]), limits: new Map() },
  }
  // The service reads a job again before each change, and this one has then left the queue.
  writeFileSync(`${bin}/squeue`, `#!/bin/sh\necho read >${bin}/calls\n`, { mode: 0o755 })
  const isChanged = async (bootTime: string): Promise<boolean> => {
    writeFileSync(`${bin}/scontrol`, `#!/bin/sh\necho "BOOT_TIME = ${bootTime}"\n`, { mode: 0o755 })
    writeFileSync(`${bin}/calls`, '')
    await follow(service as never, job, undefined)
    return readFileSync(`${bin}/calls`, 'utf8') !== ''
  }
  assert.equal([await isChanged('$(date +%s)'), await isChanged('2000')], [false, true])
}

t('[ADMIT-3] the minute for a proxy begins again when the controller restarts', (ctx) =>
  assertWaitsAfterRestart(ctx, 0),
)

t('[FORWARD-8] after a restart, a requeued job waits that minute for its next proxy', (ctx) =>
  assertWaitsAfterRestart(ctx, 1),
)

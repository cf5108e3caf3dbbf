// Tests the cache of the health checks in a real daemon.

import { join } from 'node:path'
import { init, join as joinFederation } from '../../../node/site/enroll.ts'
import { start } from '../../../node/start.ts'
import { clock } from '../../../node/system/clock.ts'
import { createLogger } from '../../../node/system/logger.ts'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import type { InviteResponse } from '../../../protocol/api/site.ts'
import { assert, suite } from '../../harness.ts'
import { openRawClient } from '../../raw-client.ts'
import { freePort } from '../../real/free-ports.ts'

const t = suite('health of a daemon')

t("an administrator's action shows in the next response", async (ctx) => {
  const create = async (site: string, more = {}): Promise<string> => {
    const directory = join(ctx.tmp(), site)
    const listen = [`/ip4/127.0.0.1/tcp/${await freePort()}`]
    const set = { 'scheduler.sandbox': '"none"' }
    await init({ directory, site, listen, set, cores: 1, memoryBytes: 2 ** 30, ...more })
    return directory
  }
  const directory = await create('a.example', { found: 'testers' })
  const sink = process.stderr
  const logger = createLogger({ sink, level: 'error', readable: true, linesPerSecondMax: 10 })
  const daemon = await start({ directory, logger })
  ctx.after(() => daemon.stop())
  const client = openRawClient(directory)
  const { token } = await client.post<InviteResponse>('/v1/invites', { valid_seconds: 600 })
  await joinFederation({ directory: await create('b.example'), token })

  // The cached response never expires.
  const [real, nowMs] = [{ ...clock }, clock.monotonicMs()]
  clock.monotonicMs = () => nowMs
  ctx.after(() => void Object.assign(clock, real))
  const health = () => client.get<HealthResponse>('/v1/health')
  assert.equal((await health()).peersKnown, 1)
  await client.post('/v1/federation/motions', { expel: 'b.example' })
  assert.equal((await health()).peersKnown, 0)
  for (const drain of [1, 0]) {
    await client.post('/v1/drain', { drain, reason: '' })
    assert.equal((await health()).holding!.includes('drained'), drain === 0)
  }
})

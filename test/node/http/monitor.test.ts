// Tests the monitoring port: its responses and its authentication.

import { startMonitor, type MonitorOptions } from '../../../node/http/monitor.ts'
import { createLogger } from '../../../node/system/logger.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('monitoring port')

async function monitor(ctx: Context, change: Partial<MonitorOptions> = {}) {
  const server = await startMonitor({
    listen: { host: '127.0.0.1', port: 0 },
    token: () => undefined,
    metrics: async (accept) => ({ type: 'text/plain; version=0.0.4', text: `# ${accept}\n` }),
    isAlive: () => true,
    isReady: () => true,
    logger: createLogger({
      sink: { write: () => true },
      level: 'error',
      readable: true,
      linesPerSecondMax: 10,
    }),
    ...change,
  })
  ctx.after(() => server.stop())
  const ask = async (path: string, init: RequestInit = {}): Promise<[number, string]> => {
    const answer = await fetch(`http://127.0.0.1:${server.port}${path}`, init)
    return [answer.status, await answer.text()]
  }
  return { server, ask }
}

t('serves /metrics, /healthz and /readyz, and rejects other requests', async (ctx) => {
  const { ask, server } = await monitor(ctx)
  assert.equal(await ask('/metrics', { headers: { accept: 'x/y' } }), [200, '# x/y\n'])
  assert.equal(await ask('/healthz?x=1'), [200, 'alive\n'])
  assert.equal(await ask('/readyz'), [200, 'ready\n'])
  assert.equal((await ask('/v1/info'))[0], 404)
  assert.equal((await ask('/metrics', { method: 'POST' }))[0], 405)
  assert.equal(server.counters(), { api_requests: 5, api_refused_404: 1, api_refused_405: 1 })
})

t('a stuck or stopping daemon responds with 503 and a one-word status', async (ctx) => {
  const { ask } = await monitor(ctx, { isAlive: () => false, isReady: () => false })
  assert.equal(
    [await ask('/healthz'), await ask('/readyz')],
    [
      [503, 'stuck\n'],
      [503, 'stopping\n'],
    ],
  )
})

t('a configured token is required, and an unreadable token denies all requests', async (ctx) => {
  let token = 'sesame'
  const { ask } = await monitor(ctx, { token: () => token })
  const withToken = (value: string) => ({ headers: { authorization: `Bearer ${value}` } })
  assert.equal((await ask('/metrics'))[0], 401)
  assert.equal((await ask('/healthz', withToken('other')))[0], 401)
  assert.equal((await ask('/healthz', withToken('sesame')))[0], 200)
  token = ''
  assert.equal((await ask('/healthz', withToken('')))[0], 401)
})

// Tests which requests of the hand-overs reach the daemon.

import { withSharedRequests } from '../../../../cli/agent/overflow/shared-requests.ts'
import { assert, eventually, suite } from '../../../harness.ts'

const t = suite('shared requests of forwarded jobs')

function openDaemon(respond: (count: number) => unknown = (count) => count) {
  let count = 0
  const { call } = withSharedRequests({ call: async () => respond(++count) } as never)
  return call as (route: string, args?: object) => Promise<unknown>
}

t(
  '[FORWARD-13] tasks that differ only in their output files share a quote for a time',
  async () => {
    const call = openDaemon()
    const quote = (out: string, cores = 1) =>
      call('POST /v1/quotes', { body: { job: { cores, streams: { out } } } })
    assert.equal(await Promise.all([quote('a'), quote('b'), quote('c', 2)]), [1, 1, 2])
    assert.equal([await call('GET /v1/native-jobs'), await call('GET /v1/native-jobs')], [3, 4])
    await eventually(async () => (await quote('d')) === 5)
  },
)

t("[FORWARD-13] neither a failure nor another task's end is passed on", async () => {
  const call = openDaemon((count) => (count === 1 ? Promise.reject(new Error('down')) : count))
  assert.equal(await call('GET /v1/info').catch(String), 'Error: down')
  const stop = new AbortController()
  const both = [call('GET /v1/info', { signal: stop.signal }).catch(String), call('GET /v1/info')]
  stop.abort('withdrawn')
  assert.equal((await Promise.all(both))[1], 2)
})

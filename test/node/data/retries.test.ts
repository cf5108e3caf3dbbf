// Tests the waits and the concurrency of retries, without real delays [DATA-15].

import { setImmediate } from 'node:timers/promises'
import { openRetries } from '../../../node/data/retries.ts'
import { retryAfterMsOf, statusError } from '../../../node/data/status.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('retries of data requests')
const operation = { origin: 'https://data.example', signal: new AbortController().signal }
const refusal = (status: number, after?: string) =>
  statusError({ status, headers: { 'retry-after': after } })

function recording(onSleep = (): void => {}) {
  const waits: number[] = []
  const sleep = async (milliseconds: number): Promise<void> => {
    waits.push(milliseconds)
    await setImmediate()
    onSleep()
  }
  return { waits, retries: openRetries({ delaysMs: [1, 2], sleep }) }
}

t('Retry-After is a number of seconds, or a date on the clock of the server', () => {
  const date = 'Sun, 06 Nov 1994 08:49:37 GMT'
  const texts = ['120', '0.5', date.replace(':49:', ':50:'), date.replace('08', '07'), '-1', 'soon']
  assert.equal(
    texts.map((text) => retryAfterMsOf({ 'retry-after': text, date })),
    [120_000, 500, 60_000, 0, undefined, undefined],
  )
})

t('[DATA-15] concurrent requests share one wait for each period of a quota', async () => {
  for (const status of [429, 503, 403]) {
    let left = 3
    const { waits, retries } = recording(() => (left = 3))
    const attempt = async (): Promise<void> => {
      if (left-- <= 0) throw refusal(status, '3600')
    }
    await Promise.all(Array.from({ length: 9 }, () => retries.run(operation, attempt)))
    assert.equal(waits, [3_600_000, 3_600_000])
  }
})

t('[DATA-15] a limit that does not end, or ends too late, is an error', async () => {
  const cases = [
    [refusal(429, '21600'), /try again in 6h$/, 0],
    [refusal(429, '1800'), /try again in 30m$/, 2],
    [refusal(429), /limits requests, try again later$/, 13],
    [refusal(503), /^503 Service Unavailable$/, 2],
  ] as const
  for (const [error, text, count] of cases) {
    const { waits, retries } = recording()
    await assert.rejects(
      retries.run(operation, () => Promise.reject(error)),
      text,
    )
    assert.equal(waits.length, count)
  }
})

t(
  "a request outlasts its retries while another tranche has the server's only connection",
  async () => {
    const transfer = Promise.withResolvers<void>()
    const other = openRetries().run(operation, () => transfer.promise)
    const { waits, retries } = recording()
    await retries.run(operation, async () => {
      if (waits.length === 20) transfer.resolve()
      if (waits.length <= 21) throw refusal(503)
    })
    await other
    assert.equal(waits.length, 22)
  },
)

t('a wait delays no other origin or tranche, and can be aborted', async () => {
  const [abort, paused] = [new AbortController(), Promise.withResolvers<void>()]
  const retries = openRetries({ onWait: () => paused.resolve() })
  const limited = () =>
    retries
      .run({ ...operation, signal: abort.signal }, () => Promise.reject(refusal(429, '3600')))
      .catch(String)
  const first = limited()
  await paused.promise
  const second = limited()
  await retries.run({ ...operation, origin: 'https://other.example' }, async () => {})
  await openRetries().run(operation, async () => {})
  abort.abort('canceled')
  assert.equal(await Promise.all([first, second]), ['canceled', 'canceled'])
  assert.equal(await retries.run(operation, async () => 'sent'), 'sent')
})

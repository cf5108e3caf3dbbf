// Tests the shares of the memory for request bodies.

import type { IncomingMessage } from 'node:http'
import { PassThrough } from 'node:stream'
import { openBodyBudget, readBody, type BodyBudget } from '../../../node/http/exchange.ts'
import { assert, eventually, suite } from '../../harness.ts'

const t = suite('memory for request bodies')
const MiB = 2 ** 20

/** Sends all of a body but its last byte. `end` completes it, and returns the result. */
async function begin(budget: BodyBudget, user: string | undefined, bytes: number, method = 'PUT') {
  const request = Object.assign(new PassThrough(), {
    method,
    headers: { 'content-length': bytes + 1 },
  })
  const reply = readBody(request as unknown as IncomingMessage, 64 * MiB, { budget, user })
  for (const part of [1, bytes - 1]) {
    request.write(Buffer.alloc(part))
    await eventually(() => request.readableLength + request.writableLength === 0)
  }
  return {
    async end(): Promise<string> {
      request.end('x')
      const body = await reply
      assert.ok(request.readableEnded, 'the entire body is read')
      return body.ok ? 'ok' : body.refusal.reason
    },
  }
}

for (const [who, user, mebibytes] of [
  ['a user', 'ada', 16],
  ["the daemon's account", undefined, 30],
] as const) {
  t(`[GATE-6] uploads that reach the limit of ${who} leave capacity for submissions`, async () => {
    const budget = openBodyBudget(32 * MiB)
    const first = await begin(budget, user, mebibytes * MiB - 1)
    const second = await begin(budget, user, MiB)
    assert.equal(budget.bytesLeft, (32 - mebibytes) * MiB + 1, 'a refused body holds no memory')
    const job = await begin(budget, user, 900_000, 'POST')
    assert.equal([await job.end(), await first.end(), await second.end()], ['ok', 'ok', 'busy'])
    assert.equal(budget, openBodyBudget(32 * MiB))
  })
}

t("[GATE-6] one user's uploads leave capacity for those of another", async () => {
  const budget = openBodyBudget(32 * MiB)
  const ada = await begin(budget, 'ada', 16 * MiB - 1)
  assert.equal(await (await begin(budget, 'ada', 2 * MiB, 'POST')).end(), 'busy')
  const bob = await begin(budget, 'bob', 4 * MiB)
  assert.equal([await bob.end(), await ada.end()], ['ok', 'ok'])
})

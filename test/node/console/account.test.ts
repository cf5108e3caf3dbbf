// What a browser may do with the keys of its person.

import { endpoints } from '../../../node/api/endpoints/table.ts'
import type { Services } from '../../../node/api/services.ts'
import { clock } from '../../../node/system/clock.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { signRequest, type JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { assert, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'

const t = suite('keys of a person in the console')

t('a browser takes keys back, and lets none in', async () => {
  const site = 'a.example' as SiteName
  const pair = keyPairFromSeed(randomBytes(32))
  const key = toHex(pair.publicKey)
  const asked: unknown[] = []
  const node = {
    self: { site },
    requests: {
      request: async (question: unknown, isAdmin: boolean) => {
        asked.push([question, isAdmin])
        return ok({ kind: 'value', value: 'the keys left' })
      },
    },
  } as unknown as Services
  const endpoint = endpoints.find(
    ({ method, path }) => method === 'POST' && path === '/v1/view/account',
  )!
  const send = async (part: Partial<JobRequest>, viewerKey = key): Promise<unknown> => {
    const note = signRequest(
      {
        verb: 'account',
        job: '',
        user: 'ada',
        key,
        home: site,
        via: site,
        at: clock.now(),
        nonce: toHex(randomBytes(16)),
        ...part,
      },
      { name: userSignerName('ada'), key: pair },
    )
    const read = endpoint.read({
      pathParam: '',
      query: new URLSearchParams(),
      body: Buffer.from(note),
    })
    assert.ok(read.ok)
    const viewer = {
      user: 'ada',
      key: viewerKey,
      browser: '',
      isAdmin: true,
      others: 'all' as const,
    }
    const caller = { via: 'browser' as const, signal: new AbortController().signal, viewer }
    const answer = await endpoint.handle(node, read.value, caller)
    return answer.ok ? answer.value : answer.refusal.reason
  }
  assert.equal(await send({ keys: { remove: 'abcd' } }), 'the keys left')
  assert.equal(asked.length, 1)
  const refused = [
    await send({ keys: { add: 'ssh-ed25519 AAAA' } }),
    await send({}),
    await send({ keys: { remove: 'abcd', add: 'ssh-ed25519 AAAA' } }),
    await send({ verb: 'list', keys: { remove: 'abcd' } }),
    await send({ keys: { remove: 'abcd' } }, 'ee'.repeat(32)),
  ]
  assert.equal(
    refused,
    refused.map(() => 'malformed'),
  )
  assert.equal(asked.length, 1)
})

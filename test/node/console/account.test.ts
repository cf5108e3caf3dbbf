// Tests what a browser may do with the keys of its user.

import { endpoints } from '../../../node/api/endpoints/table.ts'
import type { Services } from '../../../node/api/services.ts'
import { curlExample, newToken } from '../../../node/console/page/profile/new-token.ts'
import { clock } from '../../../node/system/clock.ts'
import { curlPin } from '../../../protocol/api/gateway.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { signRequest, type JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { signKeyRequest, type KeyAction } from '../../../protocol/rules/jobs/users/key-request.ts'
import {
  decodeLoginKey,
  decodeToken,
  siteKeyHash,
} from '../../../protocol/rules/jobs/users/token.ts'
import { signVouch } from '../../../protocol/rules/jobs/users/vouch.ts'
import { assert, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'

const t = suite('user keys in the console')

t('a browser can revoke keys, but cannot add any', async () => {
  const site = 'a.example' as SiteName
  const pair = keyPairFromSeed(randomBytes(32))
  const key = toHex(pair.publicKey)
  const asked: unknown[] = []
  const node = {
    self: { site },
    requests: {
      requestFrom: async (viewer: unknown, question: unknown) => {
        asked.push([viewer, question])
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

const address = { site: 'a.example' as SiteName, key: 'ab'.repeat(32), addresses: ['a.example:7'] }

t('[TOKEN-1] the console generates tokens in the same format as the command line', async () => {
  const { token, loginKey } = await newToken(address, 'ada')
  const [secret, login] = [decodeToken(token), decodeLoginKey(loginKey)]
  assert.ok(secret.ok && login.ok)
  const { seed, ...fields } = secret.value
  assert.equal({ ...fields }, { ...address, user: 'ada' })
  assert.equal(login.value, {
    key: toHex(keyPairFromSeed(seed).publicKey),
    machine: '',
    siteHash: siteKeyHash(address.key),
  })
  assert.ok((await curlExample(address))?.includes(` ${curlPin(address.key)} https://a.example:7/`))
})

t('[TOKEN-5] a browser can create only short-lived tokens, and only for its own user', async () => {
  const pair = keyPairFromSeed(randomBytes(32))
  const key = toHex(pair.publicKey)
  const node = {
    loop: { tables: new Map() },
    gateway: { address: () => address },
    users: {
      checkProven: () => undefined,
      send: async () => ({ ok: false, refusal: { reason: 'reached the state machine' } }),
    },
  } as unknown as Services
  const endpoint = endpoints.find(
    ({ method, path }) => method === 'POST' && path === '/v1/view/tokens',
  )!
  const send = async (action: KeyAction, change: object = {}): Promise<unknown> => {
    const request = { user: 'ada', key, site: address.site, at: clock.now(), action }
    const note = signKeyRequest(request, { name: userSignerName('ada'), key: pair })
    const viewer = {
      user: 'ada',
      key,
      browser: '',
      isAdmin: true,
      others: 'all' as const,
      ...change,
    }
    const signal = new AbortController().signal
    const response = await endpoint.handle(node, { note }, { via: 'browser', signal, viewer })
    return response.ok || response.refusal.reason
  }
  const { loginKey: login_key } = await newToken(address, 'ada')
  const limits = { scope: 'all', budget: microcredits(1n), seconds: 30 * 86_400 } as const
  const add = { kind: 'add_token', login_key, name: 'portal', notes: [], ...limits } as const
  assert.equal(await send(add), 'reached the state machine')
  const other = keyPairFromSeed(new Uint8Array(32).fill(9))
  const vouchFrom = (signer: typeof pair): string => {
    const [from, to] = (signer === pair ? [pair, other] : [other, pair]).map(({ publicKey }) =>
      toHex(publicKey),
    )
    const vouch = { user: 'ada', home: address.site, from: from!, to: to!, until_ms: 1 }
    return signVouch(vouch, { name: userSignerName('ada'), key: signer })
  }
  assert.equal(await send({ kind: 'vouch', notes: [vouchFrom(pair)] }), 'reached the state machine')
  const renew = { kind: 'renew_token', login_key, name: 'portal', notes: [] } as const
  const alter = { kind: 'alter_token', name: 'portal', budget: limits.budget } as const
  assert.equal(
    [await send({ ...renew, seconds: 1 }), await send(alter)],
    ['not_found', 'not_found'],
  )
  for (const action of [
    { ...add, seconds: add.seconds + 1 },
    { ...add, owner: 'eve' },
    { ...add, notes: ['a vouch note'] },
    renew,
    { ...alter, owner: 'eve' },
    { kind: 'add_login', login_key },
    { kind: 'vouch', notes: [vouchFrom(other)] },
  ] as const) {
    assert.equal(await send(action), 'not_allowed')
  }
  assert.equal(await send(add, { key: 'ee'.repeat(32) }), 'bad_signature')
  assert.equal(await send(add, { user: 'eve' }), 'not_yours')
  const remove = { kind: 'remove_token', name: 'portal', owner: 'eve' } as const
  assert.equal(await send(remove, { isAdmin: false }), 'not_admin')
  assert.equal(await send(remove), 'not_found')
})

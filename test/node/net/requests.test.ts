// Tests requests on real sockets: each request gets one response, or an error with the reason.

import { frameKind, headerOf } from '../../../node/net/frames.ts'
import { netBounds } from '../../../node/net/limits.ts'
import { protocolsOf } from '../../../node/net/serve.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { startRaw, streamOver } from './raw.ts'
import {
  codeOfRejection,
  federate,
  federation,
  networkKeyOf,
  openProxy,
  siteName,
  startSite,
} from './site.ts'

const t = suite('net: requests')

t(
  "the remote handler receives the requesting site's name, and its response is returned",
  async (ctx) => {
    const a = await startSite(ctx, 'a.example')
    const b = await startSite(ctx, 'b.example')
    await federate([a, b])
    const answer = await a.network.request(b.name, 'what', { timeoutMs: 600_000 })
    assert.equal(answer, 'a.example asked what')
    assert.equal(await a.network.request(b.name, '', { timeoutMs: 600_000 }), 'a.example asked ')
  },
)

t(
  'concurrent requests up to the stream limit get responses, and further ones fail as busy',
  async (ctx) => {
    const bounds = { requestStreamsPerPeer: 16 }
    const held: (() => void)[] = []
    const a = await startSite(ctx, 'a.example', { bounds })
    const b = await startSite(ctx, 'b.example', {
      bounds,
      onRequest: async (_from, request) => {
        await new Promise<void>((resolve) => held.push(resolve))
        return request
      },
    })
    await federate([a, b])
    const asked = Array.from({ length: 16 }, (_, index) =>
      a.network.request(b.name, `${index}`, { timeoutMs: 600_000 }),
    )
    await eventually(() => held.length === 16)
    const over = a.network.request(b.name, 'x', { timeoutMs: 600_000 })
    assert.equal(await codeOfRejection(over), 'busy')
    for (const release of held) release()
    assert.equal(
      await Promise.all(asked),
      Array.from({ length: 16 }, (_, index) => `${index}`),
    )
  },
)

t('a response of one megabyte arrives, and one above the limit is rejected', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example', {
    onRequest: async (_from, request) => 'x'.repeat(Number(request)),
  })
  await federate([a, b])
  const most = netBounds.requestBytes
  const answer = await a.network.request(b.name, `${most}`, { timeoutMs: 600_000 })
  assert.equal(answer.length, most)
  const over = a.network.request(b.name, `${most + 1}`, { timeoutMs: 600_000 })
  assert.equal(await codeOfRejection(over), 'refused:refused')
})

t('a request without a response times out, and its handler is aborted', async (ctx) => {
  let told = ''
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example', {
    onRequest: (_from, _request, signal) =>
      new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => {
          told = 'gone'
          reject(signal.reason as Error)
        })
      }),
  })
  await federate([a, b])
  // The first request may time out before the other site has received it.
  await eventually(async () => {
    const asked = a.network.request(b.name, 'x', { timeoutMs: 300 })
    assert.equal(await codeOfRejection(asked), 'timeout')
    return told === 'gone'
  })
  assert.ok(a.network.isUp(b.name), 'the link stays up')
})

t('a request can be aborted before it is sent and while it runs', async (ctx) => {
  const started: AbortSignal[] = []
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example', {
    onRequest: (_from, _request, signal) => {
      started.push(signal)
      return new Promise<string>(() => {})
    },
  })
  await federate([a, b])
  const early = a.network.request(b.name, 'x', { timeoutMs: 600_000, signal: AbortSignal.abort() })
  assert.equal(await codeOfRejection(early), 'aborted')
  const giveUp = new AbortController()
  const running = a.network.request(b.name, 'x', { timeoutMs: 600_000, signal: giveUp.signal })
  await eventually(() => started.length === 1)
  giveUp.abort()
  assert.equal(await codeOfRejection(running), 'aborted')
  await eventually(() => started[0]?.aborted)
})

t(
  "the handler's error code reaches the requester, but an internal error is hidden",
  async (ctx) => {
    const faults: unknown[] = []
    const a = await startSite(ctx, 'a.example')
    const b = await startSite(ctx, 'b.example', {
      onRequest: async (_from, request) => {
        if (request === 'code') throw Object.assign(new Error('no such log'), { code: 'not-found' })
        throw new TypeError('a private detail')
      },
      log: (level, _text, fields) => {
        if (level === 'error') faults.push(fields['reason'])
      },
    })
    await federate([a, b])
    const coded = a.network.request(b.name, 'code', { timeoutMs: 600_000 })
    assert.equal(await codeOfRejection(coded), 'refused:not-found')
    const fault = a.network.request(b.name, 'fault', { timeoutMs: 600_000 })
    await assert.rejects(fault, /^Error: internal error|internal error/)
    assert.equal(faults, ['a private detail'])
  },
)

t('a request fails if the site is unknown or down, or if the connection breaks', async (ctx) => {
  const started: string[] = []
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example', {
    onRequest: (_from, request) => {
      started.push(request)
      return new Promise<string>(() => {})
    },
  })
  const ask = (site: string): Promise<string> =>
    a.network.request(siteName(site), 'x', { timeoutMs: 600_000 })
  assert.equal(await codeOfRejection(ask('b.example')), 'unknown-site')
  const proxy = await openProxy(ctx, b.member().addresses[0] ?? '')
  b.network.setMembers([{ ...a.member(), addresses: [] }])
  a.network.setMembers([
    { ...b.member(), addresses: [proxy.address] },
    { site: siteName('c.example'), networkKey: networkKeyOf('c'), addresses: [] },
  ])
  assert.equal(await codeOfRejection(ask('c.example')), 'down')
  await eventually(() => a.network.isUp(b.name))
  const cut = codeOfRejection(ask('b.example'))
  await eventually(() => started.length === 1)
  proxy.cut()
  assert.equal(await cut, 'broken')
})

t('an oversized request is not handled, and a counter records it', async (ctx) => {
  const handled: string[] = []
  const a = await startSite(ctx, 'a.example', {
    onRequest: async (_from, request) => {
      handled.push(request)
      return ''
    },
  })
  const raw = await startRaw(ctx, 'raw')
  const site = siteName('raw.example')
  a.network.setMembers([{ site, networkKey: networkKeyOf('raw'), addresses: [] }])
  const { pipe } = await raw.open(a.member(), protocolsOf(federation).request)
  await pipe.write(headerOf(frameKind.text, netBounds.requestBytes + 1))
  await streamOver(pipe)
  assert.equal(a.network.counters()['framesMalformed'], 1)
  assert.equal(handled, [])
})

// Tests bulk streams on real sockets: a transfer is complete or fails, uses bounded memory, and
// runs alongside messages.

import { createHash } from 'node:crypto'
import { multiaddrConnectionPair } from '@libp2p/utils'
import { stackOf } from '../../../../node/net/assemble.ts'
import { frameKind, frameOf, headerOf } from '../../../../node/net/frames.ts'
import type { NetworkOptions } from '../../../../node/net/interface.ts'
import { netBounds } from '../../../../node/net/limits.ts'
import { protocolsOf } from '../../../../node/net/serve.ts'
import { sessionStreamsPerPeer } from '../../../../node/net/session/streams.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'
import { startRaw, streamOver } from '../raw.ts'
import {
  codeOfRejection,
  federate,
  federation,
  networkKeyOf,
  openProxy,
  siteName,
  startSite,
  type Proxy,
  type Site,
} from '../site.ts'

const t = suite('net: bulk streams')
const mebibyte = 1024 * 1024
const never = new AbortController().signal
/**
 * The sizes that the reader expects: small transfers use libp2p, and large ones a dedicated
 * connection.
 */
const ways = [0, Infinity]

/**
 * Returns bytes that differ between chunks, so that a lost, duplicated or reordered chunk is
 * detected.
 */
function chunkOf(index: number, bytes: number): Uint8Array {
  const chunk = new Uint8Array(bytes)
  const words = new Uint32Array(chunk.buffer, 0, bytes >> 2)
  const start = index * 65_537
  for (let at = 0; at < words.length; at += 1) words[at] = Math.imul(start + at, 2_654_435_761)
  return chunk
}

interface Source {
  readonly options: Pick<NetworkOptions, 'onFetch'>
  produced: number
  hash: ReturnType<typeof createHash>
  ended: string
}

/** Serves `header` bytes, and records how many it produced and how it ended. */
function sourceOf(chunkBytes = 100_000): Source {
  const source: Source = {
    produced: 0,
    hash: createHash('sha256'),
    ended: '',
    options: {
      async *onFetch(_from, header, signal) {
        try {
          for (let left = Number(header), index = 0; left > 0; index += 1) {
            const chunk = chunkOf(index, Math.min(left, chunkBytes))
            source.hash.update(chunk)
            source.produced += chunk.byteLength
            left -= chunk.byteLength
            yield chunk
          }
          source.ended = 'complete'
        } finally {
          if (source.ended === '') source.ended = signal.aborted ? 'aborted' : 'returned'
        }
      },
    },
  }
  return source
}

async function read(parts: AsyncIterable<Uint8Array>): Promise<{ bytes: number; hash: string }> {
  const hash = createHash('sha256')
  let bytes = 0
  for await (const part of parts) {
    hash.update(part)
    bytes += part.byteLength
  }
  return { bytes, hash: hash.digest('hex') }
}

async function pair(ctx: Context, source: Source, more: Partial<NetworkOptions> = {}) {
  const a = await startSite(ctx, 'a.example', more)
  const b = await startSite(ctx, 'b.example', { ...source.options, ...more })
  await federate([a, b])
  return { a, b }
}

/** Site a reaches b through a proxy, so that the test can cut or freeze a transfer in progress. */
async function pairWithProxy(ctx: Context, source: Source, more: Partial<NetworkOptions> = {}) {
  const a = await startSite(ctx, 'a.example', more)
  const b = await startSite(ctx, 'b.example', source.options)
  const proxy = await openProxy(ctx, b.member().addresses[0] ?? '')
  b.network.setMembers([{ ...a.member(), addresses: [] }])
  a.network.setMembers([{ ...b.member(), addresses: [proxy.address] }])
  await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
  return { a, b, proxy }
}

t('64 MiB arrive intact on a dedicated connection', async (ctx) => {
  for (const expected of ways) {
    const source = sourceOf()
    const { a, b } = await pair(ctx, source)
    const got = await read(a.network.fetch(b.name, `${64 * mebibyte}`, never, expected))
    assert.equal(got, { bytes: 64 * mebibyte, hash: source.hash.digest('hex') })
    assert.equal(a.network.counters()['connections'], expected === 0 ? 2 : 1)
    assert.equal(a.network.counters()['fetchesOnMessageConnection'] ?? 0, 0)
    const transport = expected === 0 ? 'single' : 'striped'
    assert.equal(a.network.transfersWith(b.name).received?.transport, transport)
    assert.equal(b.network.transfersWith(a.name).sent?.transport, transport)
    await Promise.all([a.stop(), b.stop()])
  }
})

t('transfers empty and one-byte streams, and odd-sized and huge chunks', async (ctx) => {
  for (const [bytes, chunkBytes] of [
    [0, 1],
    [1, 1],
    [3_333, 7],
    [9_000_001, 9_000_001],
  ] as const) {
    const source = sourceOf(chunkBytes)
    const { a, b } = await pair(ctx, source)
    const got = await read(a.network.fetch(b.name, `${bytes}`, never))
    assert.equal(got, { bytes, hash: source.hash.digest('hex') })
    source.hash = createHash('sha256')
    assert.equal(await read(a.network.fetch(b.name, `${bytes}`, never, Infinity)), got)
    await Promise.all([a.stop(), b.stop()])
  }
})

t('a source may reuse one buffer for all of its chunks', async (ctx) => {
  const source = sourceOf()
  const buffer = new Uint8Array(100_000)
  const { onFetch } = source.options
  const { a, b } = await pair(ctx, {
    ...source,
    options: {
      async *onFetch(...asked) {
        for await (const piece of onFetch(...asked)) {
          // Alternates small and large chunks.
          for (const part of [piece.subarray(0, 20_000), piece.subarray(20_000)]) {
            buffer.set(part)
            yield buffer.subarray(0, part.byteLength)
            buffer.fill(0)
          }
        }
      },
    },
  })
  for (const expected of ways) {
    source.hash = createHash('sha256')
    const got = await read(a.network.fetch(b.name, `${12 * mebibyte}`, never, expected))
    assert.equal(got, { bytes: 12 * mebibyte, hash: source.hash.digest('hex') })
  }
})

t('a slow reader applies backpressure: memory stays bounded, and nothing is lost', async (ctx) => {
  const source = sourceOf()
  const { a, b } = await pair(ctx, source)
  let consumed = 0
  let ahead = 0
  let parts = 0
  const hash = createHash('sha256')
  for await (const part of a.network.fetch(b.name, `${64 * mebibyte}`, never)) {
    ahead = Math.max(ahead, source.produced - consumed)
    consumed += part.byteLength
    hash.update(part)
    parts += 1
    if (parts % 16 === 0) await new Promise((resolve) => setTimeout(resolve, 1))
  }
  assert.equal(consumed, 64 * mebibyte)
  assert.equal(hash.digest('hex'), source.hash.digest('hex'))
  assert.ok(ahead < 12 * mebibyte, `the server was ${ahead} bytes ahead`)
})

t('several streams from one peer share a connection', async (ctx) => {
  const source = sourceOf()
  const { a, b } = await pair(ctx, source)
  const sizes = [5 * mebibyte, 1, 2 * mebibyte, 0, 3 * mebibyte]
  const fetch = (size: number) => read(a.network.fetch(b.name, `${size}`, never))
  const got = await Promise.all(sizes.map(fetch))
  assert.equal(
    got.map((one) => one.bytes),
    sizes,
  )
  assert.equal(a.network.counters()['connections'], 2)
})

t('messages and requests continue during a transfer', async (ctx) => {
  const source = sourceOf()
  const { a, b } = await pair(ctx, source)
  let done = false
  const transfer = read(a.network.fetch(b.name, `${64 * mebibyte}`, never, Infinity)).then(
    (got) => {
      done = true
      return got
    },
  )
  let exchanged = 0
  while (!done) {
    await a.network.request(b.name, 'x', { timeoutMs: 600_000 })
    assert.equal(a.network.send(b.name, 'x'), 'queued')
    exchanged += 1
  }
  assert.ok(exchanged > 3, `${exchanged} requests during the transfer`)
  assert.equal((await transfer).bytes, 64 * mebibyte)
  await eventually(() => b.messages.length === exchanged)
})

t('a transfer from a peer that cannot be dialed uses the message connection', async (ctx) => {
  const source = sourceOf()
  const a = await startSite(ctx, 'a.example', { bounds: { relayTicketMs: 50 } })
  // Callbacks, which begin with R, are blocked too.
  const proxy = await openProxy(ctx, a.member().addresses[0] ?? '', 0x52)
  const b = await startSite(ctx, 'b.example', source.options)
  a.network.setMembers([{ ...b.member(), addresses: [] }])
  b.network.setMembers([{ ...a.member(), addresses: [proxy.address] }])
  await eventually(() => a.network.isUp(b.name))
  assert.equal((await read(a.network.fetch(b.name, `${mebibyte}`, never))).bytes, mebibyte)
  a.network.setMembers([{ ...b.member(), addresses: ['/ip4/127.0.0.1/tcp/1'] }])
  assert.equal((await read(a.network.fetch(b.name, `${mebibyte}`, never))).bytes, mebibyte)
  assert.equal(a.network.counters()['fetchesOnMessageConnection'], 2)
})

/**
 * Reads until the source has started, calls `then`, and returns the error code of the remaining
 * read.
 */
async function interrupted(
  a: Site,
  b: Site,
  { signal = never, expected }: { signal?: AbortSignal; expected: number },
  then: () => void,
) {
  let parts = 0
  return codeOfRejection(
    (async () => {
      for await (const part of a.network.fetch(b.name, `${512 * mebibyte}`, signal, expected)) {
        parts += part.byteLength
        if (parts === part.byteLength) then()
      }
    })(),
  )
}

t('a peer that dies during a transfer causes an error, not a truncated stream', async (ctx) => {
  const source = sourceOf()
  const { a, b, proxy } = await pairWithProxy(ctx, source)
  for (const expected of ways) {
    await eventually(() => a.network.isUp(b.name))
    source.ended = ''
    source.produced = 0
    assert.equal(await interrupted(a, b, { expected }, () => proxy.cut()), 'broken')
    await eventually(() => source.ended === 'aborted')
    assert.ok(source.produced < 64 * mebibyte)
  }
})

t('a server that stops during a transfer causes an error', async (ctx) => {
  for (const expected of ways) {
    const source = sourceOf()
    const { a, b } = await pair(ctx, source)
    assert.equal(await interrupted(a, b, { expected }, () => void b.stop()), 'broken')
    await eventually(() => source.ended !== '')
    await a.stop()
  }
})

t('a peer that becomes silent during a transfer causes a timeout', async (ctx) => {
  const source = sourceOf()
  const { a, b, proxy } = await pairWithProxy(ctx, source, { bounds: { fetchReadMs: 1_000 } })
  const freeze = (proxied: Proxy) => () => proxied.freeze()
  for (const expected of ways) {
    // The buffered data is read first, and then the read times out.
    assert.match(await interrupted(a, b, { expected }, freeze(proxy)), /^(timeout|broken)$/)
    proxy.thaw()
  }
})

t('the reader can abort a transfer with its signal, or by leaving the loop', async (ctx) => {
  for (const expected of ways) {
    const source = sourceOf()
    const { a, b } = await pair(ctx, source)
    for (const way of ['signal', 'break']) {
      source.ended = ''
      source.produced = 0
      if (way === 'signal') {
        const giveUp = new AbortController()
        const code = await interrupted(a, b, { signal: giveUp.signal, expected }, () =>
          giveUp.abort(),
        )
        assert.equal(code, 'aborted')
      } else {
        for await (const part of a.network.fetch(b.name, `${512 * mebibyte}`, never, expected)) {
          assert.ok(part.byteLength > 0)
          break
        }
      }
      await eventually(() => source.ended === 'aborted')
      assert.ok(source.produced < 64 * mebibyte)
      assert.ok(a.network.isUp(b.name), 'the message link is unaffected')
      assert.equal((await read(a.network.fetch(b.name, '5', never, expected))).bytes, 5)
    }
    await Promise.all([a.stop(), b.stop()])
  }
  const a = await startSite(ctx, 'c.example')
  const member = { site: siteName('d.example'), networkKey: networkKeyOf('d'), addresses: [] }
  a.network.setMembers([member])
  assert.equal(await codeOfRejection(read(a.network.fetch(member.site, '1', never))), 'down')
  const aborted = a.network.fetch(member.site, '1', AbortSignal.abort())
  assert.equal(await codeOfRejection(read(aborted)), 'aborted')
})

t('a sender that is waiting for data is aborted when the reader stops', async (ctx) => {
  let told = false
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example', {
    async *onFetch(_from, _header, signal) {
      yield new Uint8Array(1)
      await new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => {
          told = true
          reject(signal.reason as Error)
        })
      })
    },
  })
  await federate([a, b])
  for await (const part of a.network.fetch(b.name, '', never)) {
    assert.equal(part.byteLength, 1)
    break
  }
  await eventually(() => told)
})

t('keep-alive frames prevent a slow source from timing out', async (ctx) => {
  const bounds = { fetchKeepAliveMs: 20 }
  const a = await startSite(ctx, 'a.example', { bounds })
  let release = (): void => {}
  const held = new Promise<void>((resolve) => (release = resolve))
  const b = await startSite(ctx, 'b.example', {
    bounds,
    async *onFetch() {
      await held
      yield new Uint8Array(7)
    },
  })
  await federate([a, b])
  const got = read(a.network.fetch(b.name, '', never))
  await eventually(() => (b.network.counters()['fetchKeepAlives'] ?? 0) >= 20)
  release()
  assert.equal((await got).bytes, 7)
})

t(
  "a source's early or late error reaches the reader, but an internal error is hidden",
  async (ctx) => {
    const faults: unknown[] = []
    const a = await startSite(ctx, 'a.example')
    const b = await startSite(ctx, 'b.example', {
      async *onFetch(_from, header) {
        if (header === 'late') yield new Uint8Array(10)
        if (header === 'fault') throw Object.assign(new Error('/a/path'), { code: 'ENOENT' })
        throw Object.assign(new Error('no such chunk'), { code: 'not-found' })
      },
      log: (level, _text, fields) => {
        if (level === 'error') faults.push(fields['reason'])
      },
    })
    await federate([a, b])
    for (const expected of ways) {
      const fetch = (header: string) => read(a.network.fetch(b.name, header, never, expected))
      assert.equal(await codeOfRejection(fetch('early')), 'refused:not-found')
      assert.equal(await codeOfRejection(fetch('late')), 'refused:not-found')
      assert.equal(await codeOfRejection(fetch('fault')), 'refused:internal')
    }
    assert.equal(faults, ['/a/path', '/a/path'])
  },
)

t('a new connection accepts the most streams that a peer may open', async (ctx) => {
  const { streamMuxers } = stackOf(netBounds)
  const [outbound, inbound] = multiaddrConnectionPair()
  const [ours, theirs] = [outbound, inbound].map((one) => streamMuxers[0]!().createStreamMuxer(one))
  ctx.after(() => [ours!, theirs!].forEach((one) => one.abort(new Error('the test is over'))))
  const count =
    netBounds.fetchStreamsPerPeer +
    netBounds.requestStreamsPerPeer +
    netBounds.relayStreamsPerPeer +
    netBounds.stripedSessionsPerPeer +
    sessionStreamsPerPeer
  // The peer has no listener yet, as at the end of a handshake.
  for (let at = 0; at < count; at++) (await ours!.createStream()).send(Uint8Array.of(1))
  await eventually(() => theirs!.streams.length === count || theirs!.status !== 'open')
  assert.equal(theirs!.status, 'open')
})

t('streams above the limit are rejected as busy', async (ctx) => {
  const bounds = { fetchStreamsPerPeer: 2 }
  const a = await startSite(ctx, 'a.example', { bounds })
  const b = await startSite(ctx, 'b.example', {
    bounds,
    async *onFetch(_from, _header, signal) {
      yield new Uint8Array(1)
      await new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason as Error))
      })
    },
  })
  await federate([a, b])
  const giveUp = new AbortController()
  const open: Promise<string>[] = []
  let begun = 0
  for (let index = 0; index < 2; index += 1) {
    open.push(
      codeOfRejection(
        (async () => {
          for await (const part of a.network.fetch(b.name, '', giveUp.signal))
            begun += part.byteLength
        })(),
      ),
    )
  }
  await eventually(() => begun === 2)
  assert.equal(await codeOfRejection(read(a.network.fetch(b.name, '', never))), 'busy')
  giveUp.abort()
  assert.equal(await Promise.all(open), ['aborted', 'aborted'])
})

t('a wrong byte count or an invalid frame from the server causes an error', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const raw = siteName('raw.example')
  a.network.setMembers([{ site: raw, networkKey: networkKeyOf('raw'), addresses: [] }])
  const reader = await startRaw(ctx, 'raw')
  const { pipe } = await reader.open(a.member(), protocolsOf(federation).fetch)
  await pipe.write(headerOf(frameKind.text, netBounds.fetchHeaderBytes + 1))
  await streamOver(pipe)
  assert.equal(a.network.counters()['framesMalformed'], 1)
  for (const [frames, code] of [
    [[frameOf(frameKind.data, 'abc'), frameOf(frameKind.end, new Uint8Array(8))], 'broken'],
    [[frameOf(frameKind.data, 'abc'), frameOf(frameKind.end, 'x')], 'malformed'],
    [[frameOf(99, 'abc')], 'malformed'],
  ] as const) {
    const serving = await reader.serve(protocolsOf(federation).fetch, frames)
    a.network.setMembers([{ ...serving, site: raw }])
    // This peer serves no striped transfers, so both transports behave the same.
    for (const expected of ways) {
      const got = read(a.network.fetch(raw, '', never, expected))
      assert.equal(await codeOfRejection(got), code)
    }
  }
})

// Tests the dialer with fake transports: addresses that drop packets, refuse connections, or lead
// to a busy peer.

import type { Connection } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { advertisedAddresses } from '../../../node/net/addresses.ts'
import { openDialer, type Dial } from '../../../node/net/dial.ts'
import { netBounds } from '../../../node/net/limits.ts'
import { codeOf } from '../../../node/system/failure.ts'
import { assert, suite } from '../../harness.ts'

const t = suite("dialing a peer's addresses")
const never = new AbortController().signal

/**
 * The behavior of an address: silence, a refusal, a socket without a handshake, or a connection.
 */
type Fate = 'silent' | 'refuses' | 'busy' | 'answers'

interface Wire {
  readonly dial: Dial
  /** The abort signal of the most recent connection. */
  signal(): AbortSignal | undefined
  /** The ports that were tried, in order. */
  readonly tried: number[]
  readonly aborted: number[]
}

const at = (port: number) => multiaddr(`/ip4/198.18.0.1/tcp/${port}`)
const portOf = (address: unknown): number => Number(String(address).split('/')[4])

function openWire(fates: (port: number) => Fate, more = {}): Wire {
  const tried: number[] = []
  const aborted: number[] = []
  let last: AbortSignal | undefined
  const bounds = { ...netBounds, nextAddressMs: 1, connectMs: 1, ...more }
  const { dial } = openDialer(
    {
      listening: () => [],
      dial(address, { signal, onProgress }) {
        const port = portOf(address)
        tried.push(port)
        const fate = fates(port)
        if (fate === 'refuses') return Promise.reject(new Error(`${port} refuses`))
        if (fate !== 'silent') onProgress({ type: 'upgrader:encrypt-outbound-connection' })
        last = signal
        if (fate === 'answers') return Promise.resolve({ port } as unknown as Connection)
        return new Promise((_, reject) => {
          signal.addEventListener('abort', () => {
            aborted.push(port)
            reject(signal.reason as Error)
          })
        })
      },
    },
    bounds,
  )
  return { dial, tried, aborted, signal: () => last }
}

const portReached = async (dialled: Promise<Connection>): Promise<number> =>
  ((await dialled) as unknown as { port: number }).port

t(
  'addresses that drop packets do not delay others, and are aborted when one connects',
  async () => {
    const wire = openWire((port) => (port === 16 ? 'answers' : port % 2 === 0 ? 'silent' : 'busy'))
    const addresses = Array.from({ length: 16 }, (_, index) => at(index + 1))
    assert.equal(await portReached(wire.dial({ id: 'b', addresses }, never)), 16)
    assert.equal(wire.aborted, addresses.slice(0, 15).map(portOf))
    assert.equal(wire.signal()?.aborted, false, 'the surviving socket keeps observing this signal')
  },
)

t('after a refused connection, the next address is tried immediately', async () => {
  const wire = openWire((port) => (port === 3 ? 'answers' : 'refuses'), {
    nextAddressMs: 3_600_000,
  })
  assert.equal(await portReached(wire.dial({ id: 'b', addresses: [1, 2, 3].map(at) }, never)), 3)
})

t('the address that worked last is tried first, until another one works', async () => {
  let there = 3
  const wire = openWire((port) => (port === there ? 'answers' : 'refuses'))
  const peer = { id: 'b', addresses: [1, 2, 3].map(at) }
  await wire.dial(peer, never)
  await wire.dial(peer, never)
  assert.equal(wire.tried, [1, 2, 3, 3])
  there = 2
  await wire.dial(peer, never)
  await wire.dial(peer, never)
  assert.equal(wire.tried.slice(4), [3, 1, 2, 2])
})

t('if all addresses of a peer fail, the error lists the reason for each address', async () => {
  const wire = openWire(() => 'refuses')
  const error = await wire.dial({ id: 'b', addresses: [1, 2].map(at) }, never).then(
    () => undefined,
    (reason: Error) => reason,
  )
  assert.equal([codeOf(error), error?.message], ['down', 'cannot connect: 1 refuses; 2 refuses'])
})

t("a dial's timeout starts with its first socket, not while the dial is queued", async () => {
  const wire = openWire((port) => (port === 9 ? 'answers' : 'silent'), {
    dialsAtOnce: 2,
    dialMs: 200,
  })
  const away = Array.from({ length: 6 }, (_, index) =>
    wire.dial({ id: `away ${index}`, addresses: [at(index + 1)] }, never).catch(codeOf),
  )
  const there = wire.dial({ id: 'there', addresses: [at(9)] }, never)
  assert.equal(await portReached(there), 9, 'it was queued for longer than the dial timeout')
  assert.equal(
    await Promise.all(away),
    Array.from({ length: 6 }, () => 'down'),
  )
})

t('a dial that is aborted while queued passes its slot to the next one', async () => {
  const wire = openWire((port) => (port === 9 ? 'answers' : 'silent'), { dialsAtOnce: 1 })
  const [first, second] = [new AbortController(), new AbortController()]
  const held = wire.dial({ id: 'a', addresses: [at(1)] }, first.signal).catch(() => 'given up')
  const waits = wire.dial({ id: 'b', addresses: [at(2)] }, second.signal).catch(() => 'given up')
  const there = wire.dial({ id: 'c', addresses: [at(9)] }, never)
  second.abort()
  assert.equal(await waits, 'given up')
  first.abort()
  assert.equal(await held, 'given up')
  assert.equal(await portReached(there), 9)
  assert.equal(wire.tried, [1, 9])
})

t('advertises public addresses before private ones, and loopback only if there is no other', () => {
  const told = (...hosts: string[]): string[] =>
    advertisedAddresses(
      hosts.map((host) => `/ip${host.includes(':') ? 6 : 4}/${host}/tcp/7700`),
    ).map((one) => one.split('/')[2]!)
  assert.equal(told('127.0.0.1', '10.1.2.3', '::1', '198.18.0.1', 'fd00::7', '3fff::1'), [
    '198.18.0.1',
    '3fff::1',
    '10.1.2.3',
    'fd00::7',
  ])
  assert.equal(told('127.0.0.1', '::1'), ['127.0.0.1', '::1'])
  assert.equal(advertisedAddresses(['/ip4/127.0.0.1/tcp/1', '/dns4/a.example/tcp/1']), [
    '/dns4/a.example/tcp/1',
  ])
})

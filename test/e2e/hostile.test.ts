// Tests a member that violates the protocol: a process with the keys of a real site sends messages
// that the test crafts. They change only counters, and the other sites keep working.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Network } from '../../node/net/interface.ts'
import { startNetwork } from '../../node/net/network.ts'
import { readKeys } from '../../node/site/identity.ts'
import { encodeRequest } from '../../node/staging/frames.ts'
import type { DaemonInfo, PeerRow } from '../../protocol/api/jobs.ts'
import type { ExportResponse } from '../../protocol/api/ledger.ts'
import { fromHex } from '../../protocol/base/crypto.ts'
import { encode } from '../../protocol/base/encoding.ts'
import { parseHash, parseSiteName, type SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { decodeBundle, tilePath } from '../../protocol/base/tiles.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import {
  askedEntriesOf,
  verifyLedgers,
  ended,
  entriesOf,
  waitForLinks,
  jobOf,
  ledgerOf,
  openFederation,
  untilJob,
  type Federation,
} from './federation.ts'
import { submit } from './jobs.ts'
import type { Site } from './site.ts'

const t = suite('a hostile member')
let federation: Federation

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      { name: 'b.example', cores: 2 },
      { name: 'm.example' },
    ],
  })
})

const home = () => federation.site('a.example')
const host = () => federation.site('b.example')
const member = () => federation.site('m.example')

/** Connects to `target` with the network key of m.example, whose own process is stopped. */
async function impersonate(ctx: Context, target: Site): Promise<Network> {
  const { network } = readKeys(member().directory, ['network'])
  const observer = target === home() ? host() : home()
  const peers = await observer.client.get<PeerRow[]>('/v1/peers')
  const addresses = peers.find(({ site }) => site === target.name)?.addresses ?? []
  const genesis = (await entriesOf(target)).find(
    (entry) => entry.kind === 'genesis' && entry.from === target.name,
  )
  const keys = genesis?.body['keys'] as { network: string }
  const { federation: id } = await ledgerOf(target)
  const own = await startNetwork({
    site: 'm.example' as SiteName,
    networkSecret: network.secretKey,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    members: [
      {
        site: parseSiteName(target.name)!,
        networkKey: fromHex(keys.network)!,
        addresses,
      },
    ],
    federation: id,
    onMessage: () => undefined,
    onPeer: () => undefined,
    onGossip: () => 'ignore',
    onRequest: () => Promise.resolve('no'),
    onFetch: async function* () {
      yield new Uint8Array(0)
    },
  })
  ctx.after(() => own.stop())
  await eventually(() => own.isUp(parseSiteName(target.name)!), { what: 'the member is linked' })
  return own
}

const hex = (bytes: number): string => randomBytes(bytes).toString('hex')

/** Frames of every kind that are malformed, or that m.example is not authorized to send. */
function nonsense(tranche: string, contract: string, note: string): string[] {
  const task = {
    task: 0,
    state: 'ended',
    how: 'exited',
    exit_code: 0,
    detail: '',
    started_ms: 1,
    ended_ms: 2,
    core_s: 1,
    gib_s: 1,
    tree: '',
    tree_bytes: 0,
    missing: [],
  }
  const report = { tranche, revision: 99, phase: 'settling', tasks: [task] }
  const ack = { tranche, revision: 99, directive: 'lapsed', lease_seconds: 1, taken: '' }
  return [
    '',
    'not json',
    '{',
    '[]',
    'null',
    '"text"',
    '{"kind":"statements"}',
    '{"kind":"no-such"}',
    ' {"kind":"documents_wanted"} ',
    `{"kind":"documents_wanted","tranche":"${tranche.toUpperCase()}"}`,
    '['.repeat(5_000),
    'x'.repeat(limits.messageBytes - 16),
    encode({ kind: 'statements', notes: [note, 'no note', ''], have: 0, have_e: 1, heard: 1 }),
    encode({ kind: 'statements', notes: [], have: Number.MAX_SAFE_INTEGER, have_e: 1, heard: 1 }),
    encode({ kind: 'announce', note }),
    encode({ kind: 'answer', note, tariff: note }),
    encode({ kind: 'offers', notes: [note, 'x'] }),
    encode({ kind: 'members', members: [{ genesis: note, policy: note, addresses: ['x'] }] }),
    encode({ kind: 'reports', reports: [report] }),
    encode({ kind: 'acks', acks: [ack] }),
    encode({ kind: 'auction_closed', auction: hex(8) }),
    encode({ kind: 'contract_closed', contract }),
    encode({ kind: 'documents_wanted', tranche }),
    encode({
      kind: 'documents',
      contract,
      tranche,
      job: note,
      document: { salt: hex(16), tasks: '0' },
    }),
  ]
}

t(
  'malformed and unauthorized messages increment error counters, and change no ledger or job',
  async (ctx) => {
    const gate = join(ctx.tmp(), 'gate')
    const job = await submit(home(), {
      script: `#!/bin/sh\nuntil [ -e ${gate} ]; do sleep 0.1; done; echo ok\n`,
      options: { sites: ['b.example' as SiteName] },
    })
    const running = await untilJob(home(), job, ({ tasks }) => tasks.running === 1)
    await member().stop()
    const entries = await entriesOf(home())
    const hold = entries.findLast(({ kind }) => kind === 'hold')!
    const { contract } = running.contracts[0]!
    const tranche = hold.sid.slice(0, contract.length)
    for (const target of [home(), host()]) {
      const info = await target.client.get<DaemonInfo>('/v1/info')
      const books = async (): Promise<unknown> => [
        (await ledgerOf(target)).pairs,
        await askedEntriesOf(target),
      ]
      const before = await books()
      const hostile = await impersonate(ctx, target)
      const name = parseSiteName(target.name)!
      const foreign = await noteOf(home(), hold.index)
      assert.match(foreign, /^gridnode\/v1\/hold\n/)
      const frames = nonsense(tranche, contract, foreign)
      for (const frame of frames) hostile.send(name, frame)
      hostile.publish('offers', 'no offer')
      hostile.publish('offers', foreign)
      await refusedToAsk(hostile, name, { tranche, contract, signal: ctx.signal })
      const malformed = (info: DaemonInfo): number => info.counters['message_malformed'] ?? 0
      await eventually(
        async () => {
          const now = await target.client.get<DaemonInfo>('/v1/info')
          return malformed(now) >= malformed(info) + 10
        },
        { what: 'the malformed frames are counted' },
      )
      assert.equal(await books(), before, 'no statement was logged')
      await hostile.stop()
    }
    assert.equal((await jobOf(home(), job)).tasks.running, 1)
    writeFileSync(gate, '')
    assert.equal((await ended(home(), job)).state, 'done')
    await member().start()
    await waitForLinks(federation)
    await verifyLedgers(federation)
  },
)

/** It can neither inspect the tasks of other sites nor fetch any of their chunks. */
async function refusedToAsk(
  hostile: Network,
  to: SiteName,
  about: { readonly tranche: string; readonly contract: string; readonly signal: AbortSignal },
): Promise<void> {
  const { tranche, contract, signal } = about
  const look = encode({ tranche, task: 0, stream: 'stdout', offset: 0 })
  assert.match(await hostile.request(to, look, { timeoutMs: 120_000 }), /"over"/)
  assert.match(await hostile.request(to, 'no request', { timeoutMs: 120_000 }), /"refused"/)
  for (const scope of [`in/${contract}`, `out/${tranche}/0`, '../../keys', 'in/', '']) {
    const header = encodeRequest({ scope, hashes: [parseHash(hex(32))!] })
    // The response is at most the header of one refusal frame.
    assert.ok((await bytesOf(hostile.fetch(to, header, signal))) <= 36)
  }
  assert.equal(await bytesOf(hostile.fetch(to, 'no header', signal)), -1)
}

/** The statement itself, from the site's exported ledger. */
async function noteOf(site: Site, index: number): Promise<string> {
  const directory = join(federation.directory, `notes-${hex(4)}`)
  const { entries: width } = await site.client.post<ExportResponse>('/v1/ledger/export', {
    directory,
  })
  const path = tilePath({ level: 'entries', index: 0, width })
  const bundle = decodeBundle(readFileSync(join(directory, path)), width)
  return Buffer.from((bundle.ok ? bundle.value : [])[index]!).toString()
}

/** Returns the number of bytes received, or -1 on an error. */
async function bytesOf(stream: AsyncIterable<Uint8Array>): Promise<number> {
  let bytes = 0
  try {
    for await (const part of stream) bytes += part.length
    return bytes
  } catch {
    return -1
  }
}

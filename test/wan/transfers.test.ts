// Tests a large transfer between two daemons on an emulated line with latency and packet loss.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PeerRow } from '../../protocol/api/jobs.ts'
import { command, openSites } from '../bench/federation/sites.ts'
import { program, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import { openLine, receivedBytes } from './line.ts'

const t = suite('transfers over an emulated WAN')
const mebibyte = 1024 * 1024

t(
  '[BULK-1] a transfer survives packet loss, a link outage and a restart of the sending daemon',
  async (ctx) => {
    const line = await openLine(ctx, { roundTripMs: 40, megabitsPerSecond: 200, loss: 0.001 })
    const [home, host] = (await openSites(ctx, program, [
      { name: 'home.example', at: line.ends[0] },
      { name: 'host.example', at: line.ends[1] },
    ])) as [Site, Site]
    const [folder, input] = [ctx.tmp(), randomBytes(96 * mebibyte)]
    writeFileSync(join(folder, 'input'), input)
    const received = (): number => receivedBytes(host.pid())
    const job = `--sites ${host.name} --in input --out copy --fetch out -- cp input copy`.split(' ')
    const finished = command(home, folder, ['submit', '--quiet', ...job])
    finished.catch(() => undefined)

    await eventually(() => received() > 8 * mebibyte, { what: 'the transfer starts' })
    line.setCut(true)
    await home.client.get('/v1/peers')
    line.setCut(false)
    await eventually(() => received() > 32 * mebibyte, { what: 'the transfer continues' })
    // The connections are lost without notice to the host.
    line.setCut(true)
    await home.kill()
    await home.start()
    line.setCut(false)

    await finished
    assert.ok(readFileSync(join(folder, 'out/copy')).equals(input))
    assert.ok(received() < 1.3 * input.length, `${received()} bytes crossed the line`)
    const [peer] = await host.client.get<PeerRow[]>('/v1/peers')
    assert.equal(peer?.received?.transport, 'striped')
    assert.ok(peer!.received!.connections > 1)
    assert.match(await command(host, folder, ['peers']), /last received at .*\/s, striped over \d+/)
  },
)

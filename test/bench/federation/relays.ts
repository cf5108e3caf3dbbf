// Measures jobs between two sites without a port, through a relay's port and through two tunnels,
// against the same jobs on a direct connection, and the pause after the relay is killed. All
// daemons and nginx share this machine.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { openWebServer } from '../../browser/rig/web-server.ts'
import { ended, waitForLinks } from '../../e2e/federation.ts'
import { counterOf, largeResultJob, peerOf, relayBetween } from '../../e2e/remote/relays.ts'
import type { Site } from '../../e2e/site.ts'
import { eventually, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import { paired, rateFigure, seconds, timeFigure, type Figure } from '../results.ts'
import { command, openSites } from './sites.ts'

const mebibytes = Number(process.env['GRIDNODE_BENCH_MIB'] ?? 256)
const rounds = Number(process.env['GRIDNODE_BENCH_ROUNDS'] ?? 3)
const mebibyte = 2 ** 20
/** Long enough for the retry delays to grow. */
const outageMs = 20_000

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const folder = ctx.tmp()
  const [certificate, key] = [join(folder, 'certificate'), join(folder, 'key')]
  const request =
    'req -x509 -newkey ed25519 -nodes -subj /CN=hub -addext subjectAltName=IP:127.0.0.1'
  execFileSync('openssl', [...request.split(' '), '-keyout', key, '-out', certificate], {
    stdio: 'ignore',
  })
  process.env['NODE_EXTRA_CA_CERTS'] = certificate
  ctx.after(() => {
    delete process.env['NODE_EXTRA_CA_CERTS']
  })
  const port = await freePort()
  const url = `network.url=https://127.0.0.1:${port}/grid/`
  const sites = await openSites(ctx, program, [
    { name: 'hub.example', options: ['--set', 'network.relay=true', '--set', url] },
    { name: 'direct.example' },
    { name: 'home.example', options: ['--listen', 'none'] },
    { name: 'relayed.example', options: ['--listen', 'none'] },
  ])
  const [hub, direct, home, relayed] = sites as [Site, Site, Site, Site]
  await openWebServer(
    ctx,
    { '/grid/': join(hub.directory, 'console.sock') },
    { port, certificate, key },
  )

  const submit = (host: Site, args: readonly string[]): Promise<string> =>
    command(home, folder, ['submit', '--quiet', '--walltime', '5m', '--sites', host.name, ...args])
  const small = (host: Site) => () =>
    seconds(async () => {
      await submit(host, ['--wait', '--', 'true'])
    })
  /** The rate that the receiving daemon has measured, in MiB/s. */
  const large = (host: Site) => async (): Promise<number> => {
    await submit(host, ['--wait', ...largeResultJob(mebibytes)])
    return (await peerOf(home, host))!.received!.bytesPerSecond / mebibyte
  }
  const transfers = async (name: string): Promise<Figure> =>
    rateFigure(
      `${mebibytes} MiB ${name}`,
      'direct',
      'MiB/s',
      await paired(rounds, large(relayed), large(direct)),
    )
  const reconfigure = async (site: Site, set: Record<string, string>): Promise<void> => {
    site.configure(ctx, set)
    await site.bringUp()
    await waitForLinks({ sites })
    await relayBetween(home, relayed)
  }
  /** Returns the seconds from the end of `outage` until more data arrives. */
  const pause = async (outage: (relay: Site) => Promise<void>): Promise<number> => {
    const received = (): Promise<number> => counterOf(home, 'fetchBytesReceived')
    const more = async (): Promise<void> => {
      // The receiver may have buffered this much.
      const goal = (await received()) + 4 * mebibyte
      await eventually(async () => (await received()) > goal)
    }
    const name = await relayBetween(home, relayed)
    const job = (await submit(relayed, largeResultJob(96))).trim()
    await more()
    await outage(sites.find((site) => site.name === name)!)
    const measured = await seconds(more)
    await ended(home, job)
    return measured
  }

  await paired(1, small(relayed), small(direct))
  const smallJobs = await paired(3 * rounds, small(relayed), small(direct))
  const byPort = await transfers("by a relay's port (goal: 0.4)")
  await reconfigure(hub, { 'network.listen': '[]' })
  const byTunnels = await transfers('by two tunnels (goal: 0.12)')
  const limited = { 'network.relay_rate': '"32MiB"' }
  await reconfigure(hub, limited)
  const afterReturn = await pause(async (relay) => {
    await relay.kill()
    await new Promise((resolve) => setTimeout(resolve, outageMs))
    await relay.start()
  })
  await reconfigure(direct, { ...limited, 'network.relay': 'true' })
  await eventually(
    async () => (await peerOf(home, direct))?.relay && (await peerOf(relayed, direct))?.relay,
  )
  const withSpare = await pause((relay) => relay.kill())
  return [
    timeFigure('a small job by a relay (goal: 0.67)', 'direct', smallJobs),
    byPort,
    byTunnels,
    timeFigure('relay killed, with a second relay', 'the goal', [{ ours: withSpare, peer: 5 }]),
    timeFigure('relay killed, after its return', 'the goal', [{ ours: afterReturn, peer: 5 }]),
  ]
}

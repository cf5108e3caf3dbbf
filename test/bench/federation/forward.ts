// Measures `gridnode job forward` to a task at another site, on the embedded executor and on Slurm: the
// round trip of one byte and the rate in each direction, against a direct connection to the task.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  bulkBytes,
  echo,
  openService,
  receive,
  serverScript,
  startForward,
} from '../../e2e/remote/forwarding.ts'
import type { Site } from '../../e2e/site.ts'
import type { Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import { slurmMissing, startSlurmCluster } from '../../real/slurm-cluster.ts'
import { median, paired, rateFigure, seconds, type Figure } from '../results.ts'
import { command, openSites, type SitePlan } from './sites.ts'

const rounds = Number(process.env['GRIDNODE_BENCH_ROUNDS'] ?? 3)
const echoes = 200
const mebibyte = 2 ** 20

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const shared = ['--set', 'accounts.shared=true']
  const plans: SitePlan[] = [{ name: 'home' }, { name: 'embedded', options: shared }]
  if (slurmMissing().length > 0) console.log('forward: Slurm is not installed')
  else {
    const cluster = await startSlurmCluster(ctx.tmp())
    ctx.after(() => cluster.stop())
    const conf = `scheduler.conf="${cluster.confPath}"`
    plans.push({ name: 'slurm', options: ['--scheduler', 'slurm', '--set', conf, ...shared] })
  }
  const [home, ...hosts] = await openSites(ctx, program, plans)
  const measured: Figure[] = []
  for (const host of hosts) measured.push(...(await measure(ctx, home!, host.name)))
  return measured
}

async function measure(ctx: Context, home: Site, host: string): Promise<Figure[]> {
  const [folder, port] = [ctx.tmp(), await freePort()]
  writeFileSync(join(folder, 'job.sh'), serverScript)
  const limits = ['--sites', host, '--walltime', '10m', '--memory', '256MiB']
  const job = await command(home, folder, ['submit', '--quiet', ...limits, 'job.sh', `${port}`])
  const forwarding = startForward(ctx, home.program, [job.trim(), `${port}`], {
    GRIDNODE_DIR: home.directory,
    GRIDNODE_USER_KEY: join(home.directory, '../key'),
  })
  const local = await forwarding.port()
  const compare = (work: (port: number) => Promise<number>) =>
    paired(
      rounds,
      () => work(local),
      () => work(port),
    )
  const peer = 'a direct connection'
  const trips = await compare(echoSeconds)
  const milliseconds = (of: 'ours' | 'peer'): string =>
    `${(1_000 * median(trips.map((pair) => pair[of]))).toFixed(2)} ms`
  const measured = [
    {
      name: `forward, ${host}: echo (goal: 10 ms)`,
      ours: milliseconds('ours'),
      peerName: peer,
      peer: milliseconds('peer'),
      ratio: median(trips.map((pair) => pair.peer / pair.ours)).toFixed(2),
    },
    rateFigure(`forward, ${host}: in (goal: 50 MiB/s)`, peer, 'MiB/s', await compare(inputRate)),
    rateFigure(`forward, ${host}: out (goal: 50 MiB/s)`, peer, 'MiB/s', await compare(outputRate)),
  ]
  await openService(local, 'q')
  await forwarding.ended
  return measured
}

async function echoSeconds(port: number): Promise<number> {
  const socket = await openService(port, 'e')
  const times: number[] = []
  for (let count = 0; count < echoes; count++) {
    times.push(
      await seconds(async () => {
        await echo(socket, Buffer.from('x'))
      }),
    )
  }
  socket.destroy()
  return median(times)
}

async function inputRate(port: number): Promise<number> {
  const socket = await openService(port, 'i')
  const block = Buffer.alloc(mebibyte)
  const spent = await seconds(async () => {
    for (let sent = 0; sent < bulkBytes; sent += mebibyte) socket.write(block)
    if ((await receive(socket, 1)).length !== 1) throw new Error('the input was cut short')
  })
  return bulkBytes / mebibyte / spent
}

async function outputRate(port: number): Promise<number> {
  const socket = await openService(port, 'o')
  let received = 0
  const spent = await seconds(async () => {
    for await (const part of socket) received += (part as Buffer).length
  })
  if (received !== bulkBytes) throw new Error(`received ${received} of ${bulkBytes} bytes`)
  return bulkBytes / mebibyte / spent
}

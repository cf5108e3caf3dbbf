// Measures a job with a large input and a job with a large result on a line of 1 Gbit/s, with and
// without latency, against the line itself and against scp. The content is new in each round.
//
// "End to end" is the run time of the commands. "Transfer alone" is the part of it from the first
// to the last data on the line, according to the packet counters of the receiving end.

import { execFileSync } from 'node:child_process'
import { appendFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { openLine, probeLine, receivedBytes, type Line } from '../../wan/line.ts'
import { median, seconds, timeFigure, type Figure } from '../results.ts'
import { command, openSites, peakMebibytes, sparseFileScript } from './sites.ts'
import { openSsh } from './ssh.ts'

const mebibytes = Number(process.env['GRIDNODE_BENCH_MIB'] ?? 512)
const rounds = Number(process.env['GRIDNODE_BENCH_ROUNDS'] ?? 1)
const roundTrips = (process.env['GRIDNODE_BENCH_RTT_MS'] ?? '100,0').split(',').map(Number)
const loss = Number(process.env['GRIDNODE_BENCH_LOSS'] ?? 0)
const hasScp = process.env['GRIDNODE_BENCH_SCP'] !== '0'
const mebibyte = 1024 * 1024
const sizeBytes = mebibytes * mebibyte
const megabitsPerSecond = 1_000
const lineSeconds = (sizeBytes * 8) / (megabitsPerSecond * 1e6)

interface Timing {
  readonly total: number
  readonly transfer: number
  /** The time before the transfer. */
  readonly lead: number
  /** The round trips of small packets during the transfer, in milliseconds. */
  readonly probes: readonly number[]
}

interface Probe {
  readonly ms: number
  readonly roundTripMs: number
}

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const measured: Figure[] = []
  for (const roundTripMs of roundTrips) measured.push(...(await onLine(ctx, program, roundTripMs)))
  return measured
}

async function onLine(ctx: Context, program: string, roundTripMs: number): Promise<Figure[]> {
  const line = await openLine(ctx, { roundTripMs, megabitsPerSecond, loss })
  const [home, host] = (await openSites(ctx, program, [
    { name: 'home.example', at: line.ends[0] },
    { name: 'host.example', at: line.ends[1] },
  ])) as [Site, Site]
  const probes: Probe[] = []
  probeLine(ctx, line, (roundTripMs) => probes.push({ ms: performance.now(), roundTripMs }))
  const folder = ctx.tmp()
  const submit = ['submit', '--wait', '--quiet', '--sites', host.name, '--walltime', '5m']
  const timings = { input: [] as Timing[], result: [] as Timing[] }
  for (let round = 0; round < rounds; round++) {
    writeRandom(join(folder, 'input'))
    const check = ['sh', '-c', `test $(stat -c %s input) = ${sizeBytes}`]
    timings.input.push(
      await timed(host, probes, () =>
        command(home, folder, [...submit, '--in', 'input', '--', ...check]),
      ),
    )
    const create = sparseFileScript('result', mebibytes)
    const job = ['--out', 'result', '--fetch', 'fetched', '--', 'sh', '-c', create]
    timings.result.push(await timed(home, probes, () => command(home, folder, [...submit, ...job])))
    assert.equal(statSync(join(folder, 'fetched/result')).size, sizeBytes)
    rmSync(join(folder, 'fetched'), { recursive: true })
  }
  const peak = `daemons' peak RSS ${Math.max(peakMebibytes(home), peakMebibytes(host))} MiB`
  await Promise.all([home.stop(), host.stop()])
  const scp = roundTripMs > 0 && hasScp ? await scpSeconds(ctx, line, folder) : undefined
  return Object.entries(timings).flatMap(([kind, all]) => {
    const name = `${mebibytes} MiB ${kind}, 1 Gbit/s, ${roundTripMs} ms`
    const goal = roundTripMs > 0 ? `at least ${kind === 'input' ? 0.44 : 0.39}` : 'goal: 0.85'
    const against = (part: 'total' | 'transfer', peer: number) =>
      all.map((one) => ({ ours: one[part], peer }))
    const alone = timeFigure(
      `${name}, transfer alone`,
      'the line',
      against('transfer', lineSeconds),
    )
    const delays = all.flatMap((one) => one.probes)
    const leadMs = Math.round(median(all.map(({ lead }) => lead)) * 1_000)
    return [
      timeFigure(`${name}, end to end (${goal})`, 'the line', against('total', lineSeconds)),
      ...(scp ? [timeFigure(`${name}, end to end`, 'scp', against('total', scp))] : []),
      { ...alone, ours: `${alone.ours} after ${leadMs} ms, ${peak}` },
      {
        name: `${name}, round trip meanwhile`,
        ours: `median ${Math.round(median(delays))} ms, at most ${Math.round(Math.max(...delays))} ms`,
        peerName: 'the idle line',
        peer: `${roundTripMs} ms`,
        ratio: '',
      },
    ]
  })
}

function writeRandom(path: string): void {
  writeFileSync(path, '')
  for (let count = 0; count < mebibytes; count++) appendFileSync(path, randomBytes(mebibyte))
}

async function timed(
  receiver: Site,
  probes: readonly Probe[],
  work: () => Promise<unknown>,
): Promise<Timing> {
  // Earlier rounds must not be written to disk during this one.
  execFileSync('sync')
  const before = receivedBytes(receiver.pid())
  const samples: { readonly ms: number; readonly bytes: number }[] = []
  const sampling = setInterval(
    () => samples.push({ ms: performance.now(), bytes: receivedBytes(receiver.pid()) - before }),
    20,
  )
  const total = await seconds(async () => {
    await work()
  }).finally(() => clearInterval(sampling))
  // Messages account for less than this.
  const marginBytes = 128 * 1024
  const first = samples.findLast(({ bytes }) => bytes < marginBytes)!
  const last = samples.find(({ bytes }) => bytes > samples.at(-1)!.bytes - marginBytes)!
  const during = probes.filter(({ ms }) => ms > first.ms && ms <= last.ms)
  return {
    total,
    probes: during.map(({ roundTripMs }) => roundTripMs),
    lead: (first.ms - samples[0]!.ms) / 1_000,
    transfer: (last.ms - first.ms) / 1_000,
  }
}

async function scpSeconds(ctx: Context, line: Line, folder: string): Promise<number> {
  const ssh = await openSsh(ctx, line)
  const times: number[] = []
  for (let round = 0; round < rounds; round++) {
    times.push(await seconds(() => ssh.copy(join(folder, 'input'), join(folder, 'copy'))))
  }
  return median(times)
}

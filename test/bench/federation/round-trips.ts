// Counts the round trips of a small job: `submit --fetch` of one task with a small input and result
// at another site, on a line with 100 ms of latency and on the same line without latency.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { openLine } from '../../wan/line.ts'
import { median, paired, seconds, timeFigure, type Figure, type Pair } from '../results.ts'
import { command, openSites } from './sites.ts'

const rounds = Number(process.env['GRIDNODE_BENCH_ROUNDS'] ?? 7)
const roundTripMs = 100
const inputBytes = 4_096

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const [far, near] = [await openJob(ctx, program, roundTripMs), await openJob(ctx, program, 0)]
  const pairs = await paired(1 + rounds, far, near)
  return [
    figureOf('first small job after the link came up', pairs.slice(0, 1)),
    figureOf('small job', pairs.slice(1)),
  ]
}

function figureOf(name: string, pairs: readonly Pair[]): Figure {
  const goal = `${name}, ${roundTripMs} ms (goal: 5 more round trips)`
  const figure = timeFigure(goal, 'no latency', pairs)
  const more = (median(pairs.map(({ ours, peer }) => ours - peer)) * 1000) / roundTripMs
  return { ...figure, ours: `${figure.ours}, ${more.toFixed(1)} more round trips` }
}

/** Starts two sites, and returns a function that runs one job and returns its seconds. */
async function openJob(
  ctx: Context,
  program: string,
  latencyMs: number,
): Promise<() => Promise<number>> {
  const { ends } = await openLine(ctx, { roundTripMs: latencyMs, megabitsPerSecond: 1_000 })
  const [home, host] = await openSites(ctx, program, [
    { name: 'home.example', at: ends[0] },
    { name: 'host.example', at: ends[1] },
  ])
  const files = ['--in', 'in', '--out', 'out', '--fetch', 'results']
  const script = ['sh', '-c', 'tr a-f A-F <in >out']
  const args = ['submit', '--quiet', '--sites', host!.name, ...files, '--', ...script]
  return async () => {
    // New content in every round, because both sites cache chunks.
    const [folder, input] = [ctx.tmp(), randomBytes(inputBytes / 2).toString('hex')]
    writeFileSync(join(folder, 'in'), input)
    const took = await seconds(async () => {
      await command(home!, folder, args)
    })
    const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    const result = paths.find((path) => /(^|\/)out$/.test(path))
    if (!result || readFileSync(join(folder, result), 'utf8') !== input.toUpperCase()) {
      throw new Error(`expected the result in ${folder}, found ${paths.join(', ')}`)
    }
    return took
  }
}

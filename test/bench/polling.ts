// Measures a site whose 500 users each send the requests of `squeue` every ten seconds, and the delay
// that this causes for other requests. The clients do not decompress or parse the responses.
//
//   GRIDNODE_BENCH_OPEN=20000   the number of open jobs

import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { finished } from 'node:stream/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { inflateRawSync } from 'node:zlib'
import { cursorAt } from '../../cli/jobs/job-filter.ts'
import type { BatchRow } from '../../protocol/api/batch.ts'
import { listingCoding } from '../../protocol/api/route-request.ts'
import { signCaller } from '../../protocol/rules/jobs/users/caller.ts'
import type { Identity } from '../e2e/remote/callers.ts'
import { siteAt, type Site } from '../e2e/site.ts'
import { assert } from '../harness.ts'
import { send, siteName } from '../node/api/revoked-callers.ts'
import { benchContext } from './context.ts'
import { cpuSeconds } from './federation/sites.ts'
import { generateSite, users } from './generated-site.ts'
import { currentProgram } from './programs.ts'
import { median, seconds, type Figure } from './results.ts'

const openJobs = Number(process.env['GRIDNODE_BENCH_OPEN'] ?? 20_000)
const [intervalMs, rounds] = [10_000, 3]

export async function pollingFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const directory = join(ctx.tmp(), 'site')
    await generateSite(directory, 'open', openJobs)
    const site = siteAt(ctx, siteName, directory, [], currentProgram)
    site.configure(ctx, { 'api.socket_mode': '"0660"' })
    await site.start()
    const path = '/v1/batch?state=open&limit=10000'
    const pages = [path]
    for (;;) {
      const body = await buffer(await request(site, users[0]!, pages.at(-1)!))
      const rows = JSON.parse(inflateRawSync(body).toString()) as BatchRow[]
      if (rows.length < 5_000) break
      pages.push(`${path}&before=${cursorAt(rows.at(-1)!)}`)
    }
    return [
      await measure(site, 'squeue --me', ({ user }) => [`${path}&user=${user}`]),
      await measure(site, 'squeue', () => pages),
    ]
  } finally {
    await ctx.end()
  }
}

async function request(site: Site, { user, signer }: Identity, path: string) {
  const caller = signCaller(user, signer.key, { target: `GET ${path}`, nowMs: Date.now() })
  const socketPath = join(site.directory, 'node.sock')
  const via = () => ({
    socketPath,
    headers: { 'x-gridnode-caller': caller, 'accept-encoding': listingCoding },
  })
  const response = await send(via, `GET ${path}`)
  assert.equal(response.statusCode, 200)
  return response
}

function timedRequests(site: Site, user: Identity, paths: readonly string[]): Promise<number> {
  return seconds(async () => {
    for (const path of paths) await finished((await request(site, user, path)).resume())
  })
}

async function measure(
  site: Site,
  name: string,
  pathsOf: (user: Identity) => readonly string[],
): Promise<Figure> {
  const alone: number[] = []
  for (const user of users.slice(0, 5)) alone.push(await timedRequests(site, user, pathsOf(user)))
  const [startMs, before] = [performance.now(), cpuSeconds(site)]
  const [polls, others]: [number[], number[]] = [[], []]
  const polling = users.map(async (user, at) => {
    for (let round = 0; round < rounds; round++) {
      const dueMs = startMs + (round + at / users.length) * intervalMs
      await pause(Math.max(0, dueMs - performance.now()))
      polls.push(await timedRequests(site, user, pathsOf(user)))
    }
  })
  const bystander = async (): Promise<void> => {
    while (polls.length < users.length * rounds) {
      others.push(await timedRequests(site, users[0]!, ['/v1/info']))
      await pause(100)
    }
  }
  await Promise.all([...polling, bystander()])
  const load = (cpuSeconds(site) - before) / ((performance.now() - startMs) / 1_000)
  const ms = (value: number): string => `${(value * 1_000).toFixed(1)} ms`
  const spread = (all: number[]): string => `${ms(median(all))} (at most ${ms(Math.max(...all))})`
  return {
    name: `${name}, ${users.length} users, ${openJobs} open jobs`,
    ours: `${spread(polls)}, other requests ${spread(others)}, ${load.toFixed(2)} cores`,
    peerName: 'one user',
    peer: ms(median(alone)),
    ratio: (median(alone) / median(polls)).toFixed(2),
  }
}

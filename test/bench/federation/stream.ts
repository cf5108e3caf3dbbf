// Measures a steady stream of separate one-line jobs, which 12 users send through the HTTP API of a
// home without a scheduler to an embedded host. It prints the cost of each group of jobs, and
// compares the last group with the first.
//
//   GRIDNODE_BENCH_JOBS=10000   the number of jobs
//   GRIDNODE_BENCH_GROUP=2000   the number of jobs in a group

import { readdirSync, readFileSync } from 'node:fs'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { JobDetail, SubmitResponse } from '../../../protocol/api/jobs.ts'
import { decodeToken } from '../../../protocol/rules/jobs/users/token.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { printRows, type Figure } from '../results.ts'
import { command, cpuSeconds, liveHeap, openSites, withHeapProbe } from './sites.ts'

const jobs = Number(process.env['GRIDNODE_BENCH_JOBS'] ?? 10_000)
const groupSize = Number(process.env['GRIDNODE_BENCH_GROUP'] ?? Math.min(2_000, jobs >> 1))
const users = 12
const openPerUser = 8

/** Sends a request with a user's token. It is a POST if it has a body. */
type Send = <T>(path: string, body?: unknown) => Promise<T>

interface Sample {
  readonly epochMs: number
  readonly homeSeconds: number
  readonly hostSeconds: number
  readonly writtenBytes: number
}

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const heaps = ctx.tmp()
  const [home, host] = await openObservedSites(ctx, program, heaps)
  const senders: Send[] = []
  for (let at = 0; at < users; at++) senders.push(await openUser(ctx, home, `user${at}`))
  const sample = (): Sample => ({
    epochMs: Date.now(),
    homeSeconds: cpuSeconds(home),
    hostSeconds: cpuSeconds(host),
    writtenBytes: Number(
      /^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${home.pid()}/io`, 'utf8'))![1],
    ),
  })
  const header = ['jobs', 'jobs/s', 'home CPU', 'host CPU', 'home heap', 'host heap']
  const rows = [[...header, 'home writes', 'home files', 'host files', 'host tranches']]
  const costs: { home: number; host: number }[] = []
  let [started, finished, before] = [0, 0, sample()]
  let recorded = Promise.resolve()
  const record = async (count: number, after: Sample): Promise<void> => {
    const each = (key: keyof Sample): number => (after[key] - before[key]) / groupSize
    const cost = { home: each('homeSeconds') * 1000, host: each('hostSeconds') * 1000 }
    const [rate, writtenBytes] = [1000 / each('epochMs'), each('writtenBytes')]
    const tranches = readdirSync(join(host.directory, 'spool')).length
    const [homeHeap, hostHeap] = await Promise.all([liveHeap(home, heaps), liveHeap(host, heaps)])
    // The forced collection is not a cost of the jobs.
    before = sample()
    costs.push(cost)
    rows.push([
      String(count),
      rate.toFixed(1),
      ...[cost.home, cost.host].map((ms) => `${ms.toFixed(1)} ms`),
      ...[homeHeap, hostHeap].map((bytes) => `${(bytes / 1e6).toFixed(1)} MB`),
      `${(writtenBytes / 1000).toFixed(0)} KB`,
      ...[countFiles(home.directory), countFiles(host.directory), tranches].map(String),
    ])
  }
  const keepOneOpen = async (send: Send): Promise<void> => {
    while (started < jobs) {
      await runJob(send, started++)
      if (++finished % groupSize !== 0) continue
      const [count, after] = [finished, sample()]
      recorded = recorded.then(() => record(count, after))
    }
  }
  await Promise.all(
    senders.flatMap((send) => Array.from({ length: openPerUser }, () => keepOneOpen(send))),
  )
  await recorded
  await Promise.all([home.stop(), host.stop()])
  console.log('CPU time and writes are per job; heap, files and tranches are totals')
  printRows(rows)
  console.log()
  return (['home', 'host'] as const).map((role) => {
    const [first, last] = [costs[0]![role], costs.at(-1)![role]]
    return {
      name: `CPU time per job at the ${role}, last ${groupSize} of ${jobs} (goal: 0.83)`,
      ours: `${last.toFixed(1)} ms`,
      peerName: `the first ${groupSize}`,
      peer: `${first.toFixed(1)} ms`,
      ratio: (first / last).toFixed(2),
    }
  })
}

async function openObservedSites(
  ctx: Context,
  program: string,
  heaps: string,
): Promise<[Site, Site]> {
  const at = { address: '127.0.0.1', within: withHeapProbe(heaps) }
  const [home, host] = await openSites(ctx, program, [
    { name: 'home.example', at, options: ['--scheduler', 'none', '--set', 'api.remote=true'] },
    { name: 'host.example', at, options: ['--cores', '8', '--set', 'scheduler.sandbox="none"'] },
  ])
  return [home!, host!]
}

async function openUser(ctx: Context, home: Site, user: string): Promise<Send> {
  const folder = ctx.tmp()
  const identity = { GRIDNODE_USER: user, GRIDNODE_USER_KEY: join(folder, 'key') }
  const added = await command(home, folder, ['token', 'add', 'bench', '--may', 'all'], identity)
  const token = decodeToken(added.trim())
  assert.ok(token.ok)
  const origin = `https://${token.value.addresses.find((one) => one.startsWith('127.0.0.1:'))}`
  const agent = new Agent({ keepAlive: true, rejectUnauthorized: false })
  ctx.after(() => agent.destroy())
  const headers = { authorization: `Bearer ${added.trim()}`, 'content-type': 'application/json' }
  return <T>(path: string, body?: unknown) =>
    new Promise<T>((resolve, reject) => {
      const method = body === undefined ? 'GET' : 'POST'
      request(`${origin}${path}`, { method, agent, headers }, (response) => {
        json(response).then((value) => {
          if (response.statusCode! < 300) resolve(value as T)
          else reject(new Error(`${method} ${path}: ${JSON.stringify(value)}`))
        }, reject)
      })
        .on('error', reject)
        .end(JSON.stringify(body))
    })
}

async function runJob(send: Send, number: number): Promise<void> {
  const script = `#!/bin/sh\n#SBATCH -c 1 -t 1 --mem 64M\necho job ${number}\n`
  const { job } = await send<SubmitResponse>('/v1/jobs', { script })
  for (;;) {
    const detail = await send<JobDetail>(`/v1/jobs/${job}?wait=50`)
    if (detail.endedEpochMs === undefined) continue
    return assert.equal(detail.state, 'done', JSON.stringify(detail))
  }
}

function countFiles(directory: string): number {
  try {
    return readdirSync(directory, { withFileTypes: true }).reduce(
      (sum, entry) => sum + (entry.isDirectory() ? countFiles(join(directory, entry.name)) : 1),
      0,
    )
  } catch (error) {
    // The daemon removes directories meanwhile.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0
    throw error
  }
}

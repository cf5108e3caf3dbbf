// Runs the largest jobs at another site on loopback, and reports their duration, the daemons' memory,
// and the disk space that both sites and the user need together. Other writers to the file system
// distort the last figure. The default sizes need 70 GB.
//
//   GRIDNODE_BENCH_CASES=array,input,result,input-files,result-files
//   GRIDNODE_BENCH_COUNT=100000   the number of tasks or files
//   GRIDNODE_BENCH_GIB=20         the size of the input or result

import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { printRows, seconds, type Figure } from '../results.ts'
import { command, openSites, peakMebibytes, sparseFileScript } from './sites.ts'

const count = Number(process.env['GRIDNODE_BENCH_COUNT'] ?? 100_000)
const gibibytes = Number(process.env['GRIDNODE_BENCH_GIB'] ?? 20)
const sizeBytes = gibibytes * 2 ** 30
/** The two output streams count toward the limit of 100,000 result files. */
const resultFiles = Math.min(count, 99_998)
const lineOf = (at: number): string => `${String(at).padStart(99, '0')}\n`

interface Case {
  readonly dataBytes: number
  /** Creates the user's files, and returns the arguments of `submit`. */
  prepare(folder: string): readonly string[]
  check?(folder: string, job: JobSummary): void
}

const shell = (script: string): string[] => ['--', 'sh', '-ec', script]
const fetching = (pattern: string): string[] => ['--out', pattern, '--fetch', 'fetched']
const cases: Readonly<Record<string, Case>> = {
  array: {
    dataBytes: 0,
    prepare: () => ['--array', `1-${count}`, '--walltime', '1m', '--', 'true'],
    check: (_, job) => assert.equal(job.tasks.done, count),
  },
  input: {
    dataBytes: sizeBytes,
    prepare(folder) {
      execFileSync('sh', ['-c', sparseFileScript('input', gibibytes * 1_024)], { cwd: folder })
      return ['--in', 'input', ...shell(`test $(stat -c %s input) = ${sizeBytes}`)]
    },
  },
  result: {
    dataBytes: sizeBytes,
    prepare: () => [...fetching('result'), ...shell(sparseFileScript('result', gibibytes * 1_024))],
    check: (folder) => assert.equal(statSync(join(folder, 'fetched/result')).size, sizeBytes),
  },
  'input-files': {
    dataBytes: count * lineOf(0).length,
    prepare(folder) {
      for (let at = 0; at < count; at++) writeFileSync(join(folder, `f${at}`), lineOf(at))
      return ['--in', '.', ...shell(`test $(ls | grep -c ^f) = ${count}`)]
    },
  },
  'result-files': {
    dataBytes: resultFiles * lineOf(0).length,
    prepare: () => [
      ...fetching('f*'),
      ...shell(`seq -f %099.0f ${resultFiles} | split -l 1 -a 6 -d - f`),
    ],
    check(folder) {
      const names = readdirSync(join(folder, 'fetched')).filter((name) => name.startsWith('f'))
      assert.equal(names.length, resultFiles)
    },
  },
}

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const rows = [
    ['case', 'duration', 'data', 'disk, peak', 'disk, retained', 'home RSS', 'host RSS'],
  ]
  for (const name of process.env['GRIDNODE_BENCH_CASES']?.split(',') ?? Object.keys(cases)) {
    rows.push([name, ...(await measure(ctx, program, cases[name]!))])
  }
  printRows(rows)
  return []
}

async function measure(ctx: Context, program: string, one: Case): Promise<string[]> {
  // The results of one task may use half of the spool.
  const spool = ['--set', `staging.spool_max="${Math.max(20, 3 * gibibytes)}GiB"`]
  const [home, host] = (await openSites(ctx, program, [
    { name: 'home.example', options: spool },
    { name: 'host.example', options: [...spool, '--cores', '16'] },
  ])) as [Site, Site]
  const folder = join(ctx.tmp(), 'work')
  mkdirSync(folder)
  const submit = ['submit', '--wait', '--quiet', '--sites', host.name, '--memory', '64MiB']
  const args = [...submit, ...one.prepare(folder)]
  const freeBytes = (): number => {
    const { bavail, bsize } = statfsSync(home.directory)
    return bavail * bsize
  }
  const before = freeBytes()
  let least = before
  const sampling = setInterval(() => (least = Math.min(least, freeBytes())), 250)
  const duration = await seconds(async () => {
    await command(home, folder, args)
  }).finally(() => clearInterval(sampling))
  const [job] = await home.client.get<JobSummary[]>('/v1/jobs', { state: 'all' })
  assert.equal(job?.state, 'done')
  one.check?.(folder, job!)
  await eventually(() =>
    readdirSync(join(host.directory, 'spool')).every((name) => name === 'cache'),
  )
  const peaks = [home, host].map((site) => `${peakMebibytes(site)} MiB`)
  await Promise.all([home.stop(), host.stop()])
  const sites = join(home.directory, '..')
  const retained = Number.parseInt(execFileSync('du', ['-sB1', sites]).toString(), 10)
  for (const path of [folder, sites]) rmSync(path, { recursive: true })
  const sizes = [one.dataBytes, before - least, retained]
  return [
    `${duration.toFixed(0)} s`,
    ...sizes.map((bytes) => `${(bytes / 2 ** 20).toFixed(0)} MiB`),
    ...peaks,
  ]
}

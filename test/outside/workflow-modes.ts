// Runs real workflows over a federation with Debian's unmodified workflow managers, through the
// batch commands that they already call. Every task works in its own copy of the directory, at the
// original path. Tasks run at several sites, one of which has a real Slurm.
// time limit: 3600 s

import { spawnSync } from 'node:child_process'
import { chmodSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BatchRow } from '../../protocol/api/batch.ts'
import { follow, place as openPlace } from '../e2e/batch-place.ts'
import { verifyLedgers, openFederation, type Federation } from '../e2e/federation.ts'
import { assert, suite, type Context } from '../harness.ts'
import { slurmMissing, startSlurmCluster } from '../real/slurm-cluster.ts'

const t = suite('workflow managers')
let federation: Federation
let folder = ''

function missing(...programs: readonly string[]): string[] {
  return programs.filter((one) => spawnSync('sh', ['-c', `command -v ${one}`]).status !== 0)
}

function need(ctx: Context, ...programs: readonly string[]): void {
  const absent = missing(...programs)
  if (absent.length === 0) return
  const what =
    `needs ${absent.join(', ')}: apt install snakemake toil bubblewrap ` + 'slurm-wlm munge'
  if (process.env['CI']) throw new Error(what)
  ctx.skip(what)
}

t.before(async (ctx) => {
  need(ctx, 'bwrap')
  need(ctx, ...slurmMissing())
  folder = ctx.tmp()
  const cluster = await startSlurmCluster(ctx.tmp())
  ctx.after(() => cluster.stop())
  const set = { 'scheduler.sandbox': '"bubblewrap"' }
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1, set },
      { name: 'b.example', cores: 1, set },
      {
        name: 'slurm.example',
        scheduler: 'slurm',
        set: {
          'scheduler.conf': JSON.stringify(cluster.confPath),
          'scheduler.bubblewrap': 'true',
        },
      },
    ],
    set: { 'tariff.core_hour': '"1 cr"' },
  })
})

const home = () => federation.sites[0]!

/** Returns a separate directory, with the commands of one flavor first in the PATH. */
const place = (name: string, flavour: string) =>
  openPlace(folder, name, { node: home().directory, flavour })

/** Prints where each task of a directory's jobs ran, and returns the sites. */
async function sitesOf(what: string, directory: string): Promise<Set<string>> {
  const rows = (await home().client.get<readonly BatchRow[]>('/v1/batch', { state: 'all' }))
    .filter(({ seenAt }) => seenAt === directory)
    .toReversed()
  const ran = rows.flatMap((row) =>
    row.taskRows.map(({ site, state }) => `${row.name} ${state} at ${site}`),
  )
  process.stderr.write(`${what}: ${ran.length} tasks\n${ran.map((one) => `  ${one}\n`).join('')}`)
  return new Set(rows.flatMap((row) => row.taskRows.map(({ site }) => site)))
}

/** If every site is busy, one site may happen to get all tasks. The workflow is then run again. */
async function atSeveral(
  what: string,
  once: (directory: string) => Promise<ReadonlySet<string>>,
): Promise<ReadonlySet<string>> {
  let sites: ReadonlySet<string> = new Set()
  for (let tries = 1; tries <= 3 && sites.size < 2; tries++) sites = await once(`${what}-${tries}`)
  assert.ok(sites.size > 1, `all tasks of ${what} ran at ${[...sites].join(', ')}`)
  return sites
}

async function snakemake(name: string): Promise<ReadonlySet<string>> {
  const here = place(name, 'slurm')
  writeFileSync(
    join(here.directory, 'Snakefile'),
    `
PARTS = ["a", "b", "c", "d"]
rule all:
    input: "sum.txt"
rule part:
    output: "parts/{name}.txt"
    shell: "sleep 3; echo {wildcards.name} $GRIDNODE_SITE > {output}"
rule sum:
    input: expand("parts/{name}.txt", name=PARTS)
    output: "sum.txt"
    shell: "cat {input} > {output}"
`,
  )
  const status = join(here.directory, 'status.sh')
  writeFileSync(
    status,
    `#!/bin/sh
case $(sacct -j "$1" -n -X -P -o State | head -n 1) in
  COMPLETED) echo success ;;
  PENDING|RUNNING|COMPLETING|SUSPENDED) echo running ;;
  *) echo failed ;;
esac
`,
  )
  chmodSync(status, 0o755)
  const ran = await follow(here, [
    'snakemake',
    '--cluster',
    'sbatch --parsable -J {rule} -o logs/{rule}.%j.log',
    '--cluster-status',
    './status.sh',
    '--cluster-cancel',
    'scancel',
    '--jobs',
    '4',
    '--latency-wait',
    '60',
    '--max-status-checks-per-second',
    '2',
    '--nocolor',
  ])
  const sites = await sitesOf('Snakemake', here.directory)
  assert.equal(ran.code, 0, ran.err.slice(-4_000))
  const sum = readFileSync(join(here.directory, 'sum.txt'), 'utf8').trim().split('\n')
  assert.equal(
    sum.map((line) => line.split(' ')[0]),
    ['a', 'b', 'c', 'd'],
  )
  assert.ok(sum.every((line) => sites.has(line.split(' ')[1] ?? '')))
  return sites
}

async function toil(batchSystem: string, name: string): Promise<ReadonlySet<string>> {
  const here = place(name, batchSystem)
  writeFileSync(
    join(here.directory, 'flow.py'),
    `
import os
import time
from toil.common import Toil
from toil.job import Job

small = {"cores": 1, "memory": "400M", "disk": "10M"}


def part(job, number):
    time.sleep(3)
    return "part %d %s" % (number, os.environ["GRIDNODE_SITE"])


def total(job, lines):
    return lines


def root(job):
    parts = [job.addChildJobFn(part, number, **small).rv() for number in range(3)]
    return job.addFollowOnJobFn(total, parts, **small).rv()


if __name__ == "__main__":
    options = Job.Runner.getDefaultArgumentParser().parse_args()
    with Toil(options) as toil:
        for line in toil.start(Job.wrapJobFn(root, **small)):
            print(line)
`,
  )
  const ran = await follow(here, [
    '/usr/bin/python3',
    'flow.py',
    `file:${join(here.directory, 'store')}`,
    '--batchSystem',
    batchSystem,
    '--statePollingWait',
    '1',
    '--retryCount',
    '0',
    '--disableCaching',
    '--disableProgress',
  ])
  const sites = await sitesOf(`Toil on ${batchSystem}`, here.directory)
  assert.equal(ran.code, 0, `Toil on ${batchSystem}: ${ran.err.slice(-6_000)}`)
  const lines = ran.out.split('\n').filter((line) => line.startsWith('part '))
  assert.equal(
    lines.map((line) => line.split(' ')[1]),
    ['0', '1', '2'],
  )
  assert.ok(lines.every((line) => sites.has(line.split(' ')[2] ?? '')))
  return sites
}

// The workflows run concurrently, because each mostly waits.
t(
  'Snakemake 7 and Toil (in Slurm, Grid Engine, Torque and LSF mode) finish workflows across sites',
  async (ctx) => {
    need(ctx, 'snakemake', 'toil')
    const ran = await Promise.allSettled([
      atSeveral('snakemake', snakemake),
      ...['slurm', 'grid_engine', 'torque', 'lsf'].map((batchSystem) =>
        atSeveral(`toil-${batchSystem}`, (name) => toil(batchSystem, name)),
      ),
    ])
    for (const one of ran) if (one.status === 'rejected') throw one.reason
    const sites = ran.flatMap((one) => (one.status === 'fulfilled' ? [...one.value] : []))
    assert.ok(sites.includes('slurm.example'), `all ran at ${[...new Set(sites)].join(', ')}`)
  },
  { timeoutSeconds: 1_500 },
)

t('all ledgers pass verification after the workflows have run', async () => {
  await verifyLedgers(federation)
  rmSync(join(folder, 'home'), { recursive: true, force: true })
  assert.ok(readdirSync(folder).length > 0)
})

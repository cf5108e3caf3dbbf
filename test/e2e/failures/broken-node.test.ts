// Tests on real Slurm that an array succeeds although one of four nodes is broken. That node has its
// own mount namespace, in which each test hides something. Requires root.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { slurmMissing, startSlurmCluster } from '../../real/slurm-cluster.ts'
import { ended, openFederation } from '../federation.ts'
import { submit } from '../jobs.ts'
import type { Site } from '../site.ts'
import { commandsAt, findingOf, latestJob } from './commands.ts'

const t = suite('a broken node of Slurm')
let site: Site
let jobs = ''
let pid = ''

t.before(async (ctx) => {
  const missing = slurmMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
  if (process.getuid!() !== 0 || spawnSync('bwrap', ['--version']).status !== 0) {
    ctx.skip('needs root and bwrap: apt install bubblewrap')
  }
  const cluster = await startSlurmCluster(ctx.tmp(), {
    nodes: [1, 2, 3, 4].map((number) => ({
      name: `n${number}`,
      cpus: 2,
      ...(number === 1 && { within: ['unshare', '--mount'] }),
    })),
  })
  ctx.after(() => cluster.stop())
  pid = readFileSync(join(dirname(cluster.confPath), 'run/slurmd-n1.pid'), 'utf8').trim()
  jobs = ctx.tmp()
  const set = {
    'scheduler.conf': JSON.stringify(cluster.confPath),
    'scheduler.bubblewrap': 'true',
    'staging.jobs': JSON.stringify(jobs),
  }
  const plan = { sites: [{ name: 's.example', scheduler: 'slurm', set }] } as const
  site = (await openFederation(ctx, plan)).site('s.example')
})

/** Mounts `source` over `path` on n1 until the test ends. The site forgets earlier faults. */
async function breakNode(ctx: Context, source: string, path: string): Promise<void> {
  const onNode = (...argv: string[]): void => {
    execFileSync('nsenter', ['--mount', '--target', pid, ...argv])
  }
  onNode('mount', '--bind', source, path)
  ctx.after(() => onNode('umount', '--lazy', path))
  await site.client.post('/v1/reload', {})
  assert.equal(await findingOf(site, 'task_failures'), '')
}

function requireSuccess({ tasks, failsAt = [] }: JobDetail, kind: string): void {
  const runs = failsAt.reduce((sum, one) => sum + one.tasks, 0)
  console.log(`${tasks.done} of ${tasks.total} tasks succeeded; ${runs} runs failed on n1`)
  assert.ok(tasks.done >= 0.98 * tasks.total)
  assert.equal([failsAt[0]?.node, failsAt[0]?.kind], ['n1', kind])
}

t('[FAIL-10] bubblewrap fails on one node, and the job is not rerunnable', async (ctx) => {
  const fake = join(ctx.tmp(), 'bwrap')
  writeFileSync(fake, '#!/bin/sh\necho "bwrap: No permissions" >&2; exit 1\n', { mode: 0o755 })
  await breakNode(ctx, fake, execFileSync('sh', ['-c', 'command -v bwrap']).toString().trim())
  const gridnode = commandsAt(ctx, site)
  const options = ['--no-requeue', '-a', '1-50', '-t', '2', '--mem', '64M', '--wrap', 'sleep 1']
  await gridnode('compat', '--as', 'slurm/sbatch', '--', ...options)
  const job = await latestJob(site)
  requireSuccess(await ended(site, job), 'setup')
  const message = 'cannot start on node n1: bwrap: No permissions'
  assert.match(await gridnode('status', job), `free of charge: ${message}`)
  assert.match(await findingOf(site, 'task_failures'), `fail on node n1: ${message}`)
})

t('[FAIL-11] one node lacks the shared directory', async (ctx) => {
  await breakNode(ctx, ctx.tmp(), jobs)
  const job = await submit(site, { tasks: '1-50', script: '#!/bin/sh\nsleep 1\n' })
  requireSuccess(await ended(site, job), 'setup')
  assert.match(await findingOf(site, 'task_failures'), 'node n1: cannot access the task directory')
})

t('[FAIL-9] one node lacks a mount that the script reads', async (ctx) => {
  const data = join(ctx.tmp(), 'data')
  mkdirSync(data)
  writeFileSync(join(data, 'input'), '')
  await breakNode(ctx, ctx.tmp(), data)
  const script = `#!/bin/sh\ncat ${data}/input && sleep 1\n`
  const job = await submit(site, { tasks: '1-50', script })
  requireSuccess(await ended(site, job), 'faulty')
  assert.match(await commandsAt(ctx, site)('status', job), 'fails only at node n1 of s.example')
  assert.match(await findingOf(site, 'task_failures'), /fail on node n1: .*exit code 1/)
})

t('[FAIL-5] a script that fails on every node is not multiplied, and blames none', async (ctx) => {
  await site.client.post('/v1/reload', {})
  const runs = join(ctx.tmp(), 'runs')
  const job = await submit(site, { tasks: '1-24', script: `#!/bin/sh\necho >>${runs}; exit 3\n` })
  const { tasks, failsAt } = await ended(site, job)
  assert.equal([tasks.failed, failsAt], [24, undefined])
  assert.ok(readFileSync(runs).length <= 26)
  assert.equal(await findingOf(site, 'task_failures'), '')
})

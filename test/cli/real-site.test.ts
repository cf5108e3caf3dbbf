// Runs the commands against a real daemon in its own process: a site is created, started, given a
// job, queried, audited and stopped.

import { spawn, type ChildProcess } from 'node:child_process'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail, JobSummary, OfferRow } from '../../protocol/api/jobs.ts'
import { program } from '../e2e/site.ts'
import { assert, eventually, exitOf, suite, type Context } from '../harness.ts'

interface Ended {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

interface Begun {
  readonly child: ChildProcess
  readonly ended: Promise<Ended>
}

interface Person {
  readonly directory: string
  readonly cwd: string
  readonly env: NodeJS.ProcessEnv
  run(...args: readonly string[]): Promise<Ended>
  json<T>(...args: readonly string[]): Promise<T>
  begin(...args: readonly string[]): Begun
}

function person(ctx: Context): Person {
  const home = ctx.tmp()
  const directory = join(home, 'site')
  const cwd = ctx.tmp()
  const env: NodeJS.ProcessEnv = {
    ...process.env,
    HOME: home,
    GRIDNODE_DIR: directory,
    GRIDNODE_USER: 'alice',
  }
  const begin: Person['begin'] = (...args) => {
    const child = spawn(program, args, { env, cwd, stdio: 'pipe' })
    ctx.after(() => child.kill('SIGKILL'))
    let [out, err] = ['', '']
    child.stdout.on('data', (data: Buffer) => (out += data.toString()))
    child.stderr.on('data', (data: Buffer) => (err += data.toString()))
    const ended = new Promise<Ended>((resolve) =>
      child.on('close', (code) => resolve({ code, out, err })),
    )
    return { child, ended }
  }
  const run: Person['run'] = (...args) => begin(...args).ended
  return {
    directory,
    cwd,
    env,
    begin,
    run,
    async json<T>(...args: readonly string[]) {
      const ran = await run(...args, '--json')
      assert.equal([args, ran.code, ran.err], [args, 0, ''])
      return JSON.parse(ran.out) as T
    },
  }
}

interface Started {
  readonly alice: Person
  readonly node: Begun
}

async function startedSite(ctx: Context): Promise<Started> {
  const alice = person(ctx)
  const listen = ['--listen', '/ip4/127.0.0.1/tcp/0']
  const made = await alice.run('init', '--found', 'trial', ...listen, '--cores', '2', 'a.example')
  assert.equal([made.code, made.err], [0, ''])
  assert.match(made.out, /^site a\.example created in .*\nfederation [a-z]{1,20} founded\n/)
  const node = alice.begin('start')
  await eventually(async () => (await alice.run('status')).code === 0, {
    unless: exitOf(node.child),
  })
  return { alice, node }
}

const site = suite('commands against a real daemon')

site('runs a job from inputs to results, and its ledger verifies', async (ctx) => {
  const { alice, node } = await startedSite(ctx)
  mkdirSync(join(alice.cwd, 'texts'))
  writeFileSync(join(alice.cwd, 'texts/0'), 'one two three\n')
  writeFileSync(join(alice.cwd, 'texts/1'), 'four\n')
  writeFileSync(
    join(alice.cwd, 'count.sh'),
    `#!/bin/sh
#SBATCH -J count -t 5 --mem=64M
#GRID --array 0-1 --in texts --out counts
mkdir counts
echo "counts $GRIDNODE_TASK_ID"
wc -w < texts/$GRIDNODE_TASK_ID > counts/words
`,
  )
  const quoted = await alice.run('quote', 'count.sh')
  assert.match(
    quoted.out,
    /#GRID --out\n\nsbatch, .* job's directory.*\n\n2 tasks, each 1 core, .* at most 5m\n.*\n\* 1 {2}a\.example +now /,
  )
  const done = await alice.run('submit', '--fetch', 'results', 'count.sh')
  assert.equal(done.code, 0, done.err)
  assert.match(done.out, /done: 2 of 2 tasks done at a\.example/)
  const words = [0, 1].map((task) =>
    readFileSync(join(alice.cwd, `results/${task}/counts/words`), 'utf8').trim(),
  )
  assert.equal(words, ['3', '1'])
  const [job] = await alice.json<JobSummary[]>('status', '--user', 'alice')
  const detail = await alice.json<JobDetail>('status', job!.job.slice(0, 6))
  assert.equal([detail.name, detail.state, detail.memoryMib], ['count', 'done', 64])
  const log = await alice.run('logs', job!.job, '--task', '1')
  assert.equal(log, { code: 0, out: 'counts 1\n', err: '' })
  const none = await alice.run('logs', job!.job, '--task', '7')
  assert.equal([none.code, none.out], [1, ''])
  assert.match(none.err, 'has no task 7; its tasks are 0-1')
  assert.match((await alice.run('why', job!.job)).out, /^ {2}1 +a\.example /m)
  const [offer] = await alice.json<OfferRow[]>('offers', '--where', 'cores_total == 2')
  assert.equal([offer?.site, offer?.own], ['a.example', true])
  assert.match(String(offer?.attributes['sandbox']), /^(bubblewrap|none)$/)
  assert.match(String(offer?.attributes['memory_kept_by']), /^(cgroups|sampling)$/)
  const network = offer?.attributes['sandbox'] === 'none' ? 'shared' : 'private'
  assert.equal(offer?.attributes['guest_network'], network)
  assert.equal(offer?.attributes['connectivity_out'], 'true')
  assert.equal((await alice.run('ledger', 'export', 'books')).code, 0)
  const verified = await alice.run('verify', 'books')
  assert.equal(verified.code, 0, verified.out)
  assert.match(verified.out, 'Verified: 1 ledger')
  node.child.kill('SIGTERM')
  const ended = await node.ended
  assert.equal(ended.code, 0)
  assert.match(ended.out, /^site a\.example is up at \/ip4\/127\.0\.0\.1\/tcp\/[0-9]+\n$/)
  assert.equal((await alice.run('status')).code, 3)
})

site('reports job failures, cancels jobs, and refuses to start a second daemon', async (ctx) => {
  const { alice, node } = await startedSite(ctx)
  const [failed, second, again] = await Promise.all([
    alice.run('submit', '--wait', '--', 'sh', '-c', 'echo no >&2; exit 9'),
    alice.run('start'),
    alice.run('init', 'b.example'),
  ])
  assert.equal([failed.code, second.code, again.code], [9, 1, 1])
  assert.match(failed.err, 'task 0 failed at a.example, exit code 9')
  assert.match(again.err, 'is already the data directory of a site')
  assert.match(second.err, alice.directory)
  const long = await alice.run('submit', '--quiet', '--', 'sleep', '600')
  const job = long.out.trim()
  await eventually(async () => {
    const { tasks } = await alice.json<JobSummary>('status', job)
    return tasks.running === 1
  })
  alice.env['GRIDNODE_USER'] = 'alicia'
  assert.match((await alice.run('cancel', job)).err, 'repeat the command with GRIDNODE_USER=alice')
  alice.env['GRIDNODE_USER'] = 'alice'
  const cancelled = await alice.run('cancel', job)
  assert.equal([cancelled.code, cancelled.err], [0, ''])
  await eventually(async () => (await alice.json<JobSummary>('status', job)).state === 'cancelled')
  node.child.kill('SIGTERM')
  assert.equal((await node.ended).code, 0)
})

site('init --set accepts config values with or without TOML quotes', async (ctx) => {
  const alice = person(ctx)
  const set = [
    'market.window=200ms',
    'market.lease="5m"',
    'tariff.core_hour=3 cr',
    'scheduler.speed=2.0',
    'api.socket_mode=0660',
  ].flatMap((one) => ['--set', one])
  assert.equal((await alice.run('init', ...set, '--cores', '1', 'a.example')).code, 0)
  const text = readFileSync(join(alice.directory, 'gridnode.toml'), 'utf8')
  const lines = [
    'window = "200ms"',
    'lease = "5m"',
    'core_hour = "3 cr"',
    'speed = 2.0',
    'socket_mode = "0660"',
  ]
  assert.equal(
    lines.filter((line) => !text.includes(`\n${line}\n`)),
    [],
  )
})

site('init makes the data directory and keys accessible only to their owner', async (ctx) => {
  const alice = person(ctx)
  assert.equal((await alice.run('init', '--found', 'trial', 'a.example')).code, 0)
  const mode = (path: string): number => statSync(join(alice.directory, path)).mode & 0o777
  assert.equal([mode('.'), mode('keys/root.key'), mode('keys/log.key')], [0o700, 0o600, 0o600])
})

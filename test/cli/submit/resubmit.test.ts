// Tests `resubmit` and `wait` against a real daemon. The commands run in this process.

import { spawn } from 'node:child_process'
import { mkdirSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { program } from '../../e2e/site.ts'
import { assert, eventually, exitOf, suite, type Context } from '../../harness.ts'
import { run, type RunOptions } from '../fixture-node.ts'

const t = suite('resubmit and wait')

let env: { readonly HOME: string } & Record<string, string>

function openDirectory(ctx: Context) {
  const cwd = realpathSync(ctx.tmp())
  const gridnode = (line: string, options: RunOptions = {}) =>
    run(ctx, line.split(' '), {
      cwd,
      nowEpochMs: Date.now(),
      ...options,
      env: { ...env, ...options.env },
    })
  return {
    cwd,
    gridnode,
    status: async (job: string) =>
      JSON.parse((await gridnode(`status --json ${job}`)).out) as JobDetail,
    /** Runs a command that submits a job. */
    async submit(line: string, options?: RunOptions) {
      const ran = await gridnode(line, options)
      const job = /job (\w+)/.exec(ran.out)?.[1]
      assert.ok(job, ran.err)
      return { ...ran, job: job! }
    },
    write(files: Readonly<Record<string, string>>): void {
      for (const [path, text] of Object.entries(files)) {
        mkdirSync(dirname(join(cwd, path)), { recursive: true })
        writeFileSync(join(cwd, path), text)
      }
    },
    read: (path: string) => readFileSync(join(cwd, path), 'utf8'),
  }
}

t.before(async (ctx) => {
  env = {
    HOME: ctx.tmp(),
    GRIDNODE_DIR: join(ctx.tmp(), 'site'),
    GRIDNODE_USER: 'alice',
    PATH: '/usr/bin:/bin',
    GRIDNODE_BATCH_HELPER: 'off',
  }
  const { gridnode } = openDirectory(ctx)
  // The site's name is also a value of --sites.
  await gridnode('init --found trial --listen /ip4/127.0.0.1/tcp/0 --cores 2 remote')
  // The site stores no inputs of a job in place, and these tests repeat stored jobs.
  const config = join(env['GRIDNODE_DIR']!, 'gridnode.toml')
  writeFileSync(config, readFileSync(config, 'utf8').replace('in_place = true', 'in_place = false'))
  const daemon = spawn(program, ['start'], { env: { ...process.env, ...env }, stdio: 'ignore' })
  ctx.after(() => daemon.kill('SIGKILL'))
  await eventually(async () => (await gridnode('sites')).out.includes('remote'), {
    unless: exitOf(daemon),
  })
})

t(
  '[JOB-18] reruns the failed tasks with the corrected script and the earlier variables',
  async (ctx) => {
    const { gridnode, submit, status, write, read } = openDirectory(ctx)
    const header = '#!/bin/sh\n#SBATCH -a 1-3%2 --mem-per-cpu=50M\n'
    write({ 'fit.sh': `${header}[ $SLURM_ARRAY_TASK_ID = 2 ] || exit 7\n` })
    const { job } = await submit('submit --hold --env MODEL fit.sh', { env: { MODEL: 'large' } })
    assert.equal(
      statSync(join(env.HOME, '.local/state/gridnode/submissions', job)).mode & 0o777,
      0o600,
    )
    assert.equal((await gridnode(`wait --timeout 0 ${job}`)).code, 124)
    await gridnode(`job alter ${job} --walltime 9m`)
    await gridnode(`job release ${job}`)
    assert.equal((await gridnode('wait fit.sh')).code, 7)

    write({ 'fit.sh': `${header}echo $MODEL $SLURM_ARRAY_TASK_COUNT > model\n` })
    const partial = await submit(`resubmit ${job} --tasks 1 --name partial`)
    assert.match((await gridnode(`status ${job}`)).out, 'rerun 2 failed tasks:')
    const again = await submit('resubmit fit.sh --memory 64M', { cwd: ctx.tmp() })
    assert.match(again.err, /2 failed tasks of job \w+: 1,3\n {2}script: fit.sh, with your changes/)
    assert.match(again.err, /not repeated: --hold\n.*earlier values: MODEL;/)
    assert.equal((await gridnode(`wait ${again.job} --fetch results`)).code, 0)
    assert.equal(read('results/3/model'), 'large 3\n')
    const { taskNumbers, memoryMib, walltimeSeconds } = await status(again.job)
    assert.equal([taskNumbers, memoryMib, walltimeSeconds], ['1,3', 64, 540])
    assert.equal((await gridnode(`wait --timeout 0 ${job} ${again.job}`)).code, 7)
    assert.equal(
      (await status(job)).reruns?.map((one) => one.job),
      [partial.job, again.job],
    )
    const { out } = await gridnode(`status ${job}`)
    assert.match(
      out,
      new RegExp(`rerun as +job ${(await status(again.job)).number}: 2 of 2 tasks done`),
    )
    assert.ok(!out.includes('rerun 2 failed tasks:'), out)
    assert.match(
      (await gridnode(`status ${again.job}`)).out,
      new RegExp(`rerun of +job ${(await status(job)).number}`),
    )

    const draft = async (words: string) => (await gridnode(`resubmit --dry-run ${words}`)).out
    assert.match(await draft(again.job), /"tasks": "1,3"[^]*"tasks_at_once": 2[^]*"memory_mib": 64/)
    const stored = async (words: string) =>
      (await gridnode(`resubmit --dry-run ${words}`, { env: { XDG_STATE_HOME: ctx.tmp() } })).out
    const countIn = (text: string) => /"SLURM_ARRAY_TASK_COUNT",\s*"value": "(\d+)"/.exec(text)?.[1]
    assert.equal(countIn(await stored(job)), '3')
    assert.equal(countIn(await stored(`${again.job} --tasks 3`)), '3')
    assert.equal(countIn(await stored(`${again.job} --array 1-9`)), undefined)
    assert.match(await draft(`${job} --all`), '"tasks": "1-3"')
    assert.match(await draft(`${job} --tasks 2`), '"tasks": "2"')
    assert.match((await gridnode(`resubmit ${job} --tasks 3-4`)).err, 'expected tasks among 1-3')
  },
)

t('a task of --each keeps its file when the matches change', async (ctx) => {
  const { status, cwd, gridnode, submit, write, read } = openDirectory(ctx)
  const script = '#!/bin/sh\n#GRID --memory 50M\ngrep good "$GRIDNODE_INPUT" > found\n'
  write({ 'each.sh': script, 'in/b': 'good b', 'in/c': 'bad', 'in/d': 'bad' })
  const { job } = await submit('submit --wait --each in/* each.sh')
  write({ 'in/a': 'good a', 'in/c': 'good c', 'in/d': 'good d' })
  const again = await submit(`resubmit ${job} --fetch results`)
  assert.match(again.err, 'script: each.sh, unchanged')
  assert.equal(
    [again.code, read('results/1/found'), read('results/2/found')],
    [0, 'good c\n', 'good d\n'],
  )
  write({ 'results/1/found': 'edited' })
  assert.match(
    (await gridnode(`wait ${again.job} --fetch results`)).err,
    `\n  gridnode fetch --force ${(await status(again.job)).number} results\n`,
  )
  rmSync(join(cwd, 'in/c'))
  assert.match((await gridnode(`resubmit ${job}`)).err, 'task 1 has no input in/c')
})

t('without a record, it runs the stored copy and says so even with --quiet', async (ctx) => {
  const { gridnode, submit, write } = openDirectory(ctx)
  write({ 'code.sh': '#!/bin/sh\nexit $(($(cat code) + SLURM_NTASKS))\n', code: '3' })
  const { job } = await submit('submit --wait --memory 50M --ntasks-per-node 2 --in code code.sh')
  write({ code: '9' })
  const elsewhere = { env: { XDG_STATE_HOME: ctx.tmp() } }
  const again = await gridnode(`resubmit -q --wait ${job}`, elsewhere)
  assert.match(again.err, /original script and inputs.*\n {2}gridnode submit SCRIPT/)
  assert.equal(again.code, 5)
  assert.match(
    (await gridnode(`resubmit ${job} --in code`, elsewhere)).err,
    'cannot change the stored copy',
  )
})

t('repeats a batch command, and copies the results back', async (ctx) => {
  const { gridnode, submit, write, read } = openDirectory(ctx)
  write({
    // The site's copy cannot be repeated if it has offered files.
    'batch.sh': '#!/bin/sh\n#GRID --share .\ngrep ${WORD:?} $1$SLURM_ARRAY_TASK_ID\n',
    in1: 'good',
    in2: 'bad',
  })
  const { job } = await submit(
    'compat --as slurm/sbatch -- -a 1-2 --mem=50M -o log%a batch.sh in',
    { env: { WORD: 'good' } },
  )
  assert.equal([(await gridnode(`wait ${job}`)).code, read('log1')], [1, 'good\n'])
  write({ in1: 'good too', in2: 'good now' })
  const again = await submit(`resubmit ${job} --wait`)
  assert.equal([again.code, read('log1'), read('log2')], [0, 'good\n', 'good now\n'])
  const elsewhere = { env: { XDG_STATE_HOME: ctx.tmp() } }
  assert.equal((await submit(`resubmit ${again.job} --wait`, elsewhere)).code, 0)
})

t('the advice for a job that cannot run fits 80 columns and replaces the job', async (ctx) => {
  const { submit, status } = openDirectory(ctx)
  const { job, err } = await submit('submit --cores 64 --memory 50M --sites remote -- true', {
    columns: 80,
  })
  assert.ok(
    err.split('\n').every((line) => line.length <= 80),
    err,
  )
  const advice = `resubmit ${job} --cores 2`
  assert.match(err, `\n  gridnode ${advice}\n`)
  assert.equal((await submit(`${advice} --wait`)).code, 0)
  assert.equal((await status(job)).state, 'cancelled')
})

t('a replaced job keeps its place among dependent jobs', async (ctx) => {
  const { gridnode, submit, write, read } = openDirectory(ctx)
  write({ 'step.sh': '#!/bin/sh\n#GRID --memory 50M\necho $1 >> order\n' })
  const first = await submit('submit --hold step.sh 1')
  const second = await submit('submit --after afterok:step.sh step.sh 2')
  const third = await submit('submit --after afterany:step.sh step.sh 3')
  assert.match((await submit(`resubmit ${second.job} --walltime 5m`)).err, '1 dependent job')
  await gridnode(`job release ${(await submit(`resubmit ${first.job}`)).job}`)
  assert.equal((await gridnode(`wait ${third.job} --fetch results`)).code, 0)
  assert.equal(read('results/order'), '1\n2\n3\n')
})

t(
  '--cores keeps the nodes of a resubmitted job, and submit reports that it drops them',
  async (ctx) => {
    const { gridnode, submit, write } = openDirectory(ctx)
    write({ 'mpi.sh': '#!/bin/sh\n#SBATCH -N2 -n8\ntrue\n' })
    const { job } = await submit('submit --hold mpi.sh')
    assert.match(
      (await gridnode(`resubmit --dry-run ${job} --cores 3`)).out,
      /"nodes": 2,\s*"cores": 3/,
    )
    assert.match(
      (await gridnode('submit --dry-run --cores 3 mpi.sh')).err,
      'line 2: the request for 2 nodes is ignored',
    )
  },
)

t('does not replace a requeued job, which would lose its checkpoint', async (ctx) => {
  const { gridnode, submit, status } = openDirectory(ctx)
  const { job } = await submit('submit --memory 50M -- sleep 600')
  await eventually(async () => (await status(job)).tasks.running === 1)
  await gridnode(`job hold ${job}`)
  await gridnode(`job requeue ${job}`)
  await eventually(async () => (await status(job)).tasks.waiting === 1)
  assert.match((await gridnode(`resubmit ${job}`)).err, 'has started')
})

// Compares how each way to submit handles each kind of job, at each kind of site, with decisions.txt.
// After an intended change, GRIDNODE_TEST_RECORD=1 writes that file again.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../../harness.ts'
import {
  forwarded,
  goesToSlurm,
  jobs,
  predicted,
  queued,
  quoted,
  records,
  sites,
  submitted,
} from './decision-cases.ts'

const t = suite('the handling of jobs')

t('[HANDLE-1] [HANDLE-2] the decisions are the recorded ones', async (ctx) => {
  const lines: string[] = []
  for (const [name, job] of Object.entries(jobs)) {
    lines.push(name)
    for (const command of ['sbatch', 'submit'] as const)
      for (const [site, policy] of Object.entries(sites))
        lines.push(`  ${command} at ${site}: ${await submitted(ctx, command, policy, job)}`)
    for (const dialect of ['slurm', 'pbs', 'grid_engine'] as const)
      lines.push(`  queue of ${dialect}: ${await queued(ctx, dialect, job)}`)
    lines.push(`  overflow: ${await forwarded(ctx, job)}`)
  }
  for (const [name, record] of Object.entries(records))
    lines.push(`overflow of ${name}: ${await forwarded(ctx, record)}`)
  const path = join(import.meta.dirname, 'decisions.txt')
  if (process.env['GRIDNODE_TEST_RECORD']) writeFileSync(path, `${lines.join('\n')}\n`)
  assert.equal(lines, readFileSync(path, 'utf8').trimEnd().split('\n'))
})

t('the first task of a forwarded array stays if it starts a file of all tasks', async (ctx) => {
  const outcome = (file: string) =>
    forwarded(ctx, {
      lines: `[ $SLURM_ARRAY_TASK_ID = 1 ] && echo a >${file}; echo b >>${file}`,
      env: { SLURM_ARRAY_TASK_ID: '1' },
      fields: { ArrayJobID: '7', ArrayTaskID: '1' },
    })
  assert.match(await outcome('table'), /^stays for coordination/)
  assert.match(await outcome('log.$SLURM_ARRAY_TASK_ID'), /^may leave/)
})

t('[NATIVE-4] a job stays if it names a reservation, in any spelling', async (ctx) => {
  const stays = async (lines: string) =>
    /reservation at/.test(await queued(ctx, 'slurm', { lines }))
  assert.equal(await stays('#SBATCH --reserv class'), true)
  assert.equal(await stays('#SBATCH --reservation='), false)
})

t('--clusters names a site also while it has no offer', async (ctx) => {
  assert.equal(await goesToSlurm(ctx, { lines: '#SBATCH -M down.example' }), false)
  assert.equal(await goesToSlurm(ctx, { lines: '#SBATCH -M other' }), true)
})

t(
  '[HOST-6] a job that names a tracer or a profiler stays, unless it would work elsewhere',
  async (ctx) => {
    const outcome = (lines: string, env = {}) => queued(ctx, 'slurm', { lines, env })
    assert.match(await outcome('srun -n 1 strace -c true'), /^stays for debugger: .* tracer/)
    assert.match(await outcome('time perf stat true'), /^stays for profiler: .* profiler/)
    assert.match(
      await outcome('strace true', { GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' }),
      /^may leave/,
    )
    assert.match(await outcome('valgrind true; cc -fsanitize=undefined; echo gdb'), /^may leave/)
  },
)

t('[HANDLE-4] quote agrees with the submission of a batch job', async (ctx) => {
  for (const [name, job] of Object.entries(jobs)) {
    for (const policy of [sites['a workstation']!, sites['a site without in_place']!]) {
      const [text, outcome] = [
        await quoted(ctx, policy, job),
        await submitted(ctx, 'sbatch', policy, job),
      ]
      if (outcome.startsWith('exit code')) continue
      const message = `${name}: ${outcome}\n${text}`
      assert.equal(text.includes('in your directory'), outcome.startsWith('in place'), message)
      if (name === 'the name of the home') continue
      assert.equal(text.includes('it stays at'), outcome.includes('place home'), message)
      assert.equal(text.includes('copy is checked'), outcome.includes(' checked'), message)
    }
  }
})

t('[HANDLE-4] quote agrees with overflow', async (ctx) => {
  for (const [name, job] of Object.entries(jobs))
    // The service keeps a serial array at home before an agent plans it.
    if (name === 'one task at a time') assert.match(await predicted(ctx, job), /^stays for coord/)
    else if (name !== 'reservation' && name !== 'no agent')
      assert.equal(await predicted(ctx, job), await forwarded(ctx, job), name)
  const directives = {
    licenses: '-L solver:1',
    'a reservation': '--reservation course',
    'a heterogeneous job': 'hetjob',
    'a container': '--container /bundle',
    'a burst buffer': '--bb capacity=1',
    'another resource': '--gres fpga:1',
    'standard input': '-i /in',
  }
  const outcomeOf = (directive: string) => predicted(ctx, { lines: `#SBATCH ${directive}` })
  for (const [name, directive] of Object.entries(directives))
    assert.equal(await outcomeOf(directive), await forwarded(ctx, records[name]!), name)
  assert.match(await outcomeOf('-N 5'), /proxy_nodes: it has more than 4 nodes/)
  assert.match(await outcomeOf('-N 3 --exclusive'), /more than 2 entire nodes/)
  assert.match(await outcomeOf('-C milan'), /lack its features/)
  assert.match(await outcomeOf('-w node1'), /node_name/)
})

t('[HANDLE-4] quote previews sbatch also for a script that submit rejects', async (ctx) => {
  const text = await quoted(ctx, sites['a workstation']!, { lines: '#SBATCH -i input' })
  assert.match(text, /^with sbatch\n.*-i/)
})

t('[HANDLE-4] quote finds the overflow partition, and continues if Slurm is down', async (ctx) => {
  const policy = { ...sites['a site without in_place'], scheduler: 'slurm' }
  const nodes = "printf 'main|n1|\\ngrid|p1|\\ngrid-proxy|p1|\\n'"
  assert.match(
    await quoted(ctx, policy, {}, nodes),
    'with overflow, to the partition grid\nit may leave',
  )
  assert.match(await quoted(ctx, policy, {}, 'exit 1'), 'with overflow\nno preview')
})

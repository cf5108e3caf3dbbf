// Tests how the owner learns of a copy-back's outcome: after conflicts, cancellation and expiry.
// The daemon is a fixture that stores no reports.

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Context as CommandContext } from '../../../cli/base/command.ts'
import { failure } from '../../../cli/base/failure.ts'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { openRecords } from '../../../cli/results/records.ts'
import { finishCopyBack } from '../../../cli/results/root-results.ts'
import { decimalOf } from '../../../protocol/base/decimal-id.ts'
import { assert, suite } from '../../harness.ts'
import { openUncheckedRig, type Rig } from '../compat/batch/submit-rig.ts'
import { fixtureEpochMs, run } from '../fixture-node.ts'

const t = suite('the outcome of a copy-back')
const read = (rig: Rig, name: string): string => readFileSync(join(rig.cwd, name), 'utf8')
const recordsOf = ({ env }: Rig) => openRecords({ env } as unknown as Terminal)

t('a conflict in the results stays in an error file that later tasks replace', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  writeFileSync(join(rig.cwd, 'job.sh'), '#!/bin/sh\ntrue\n')
  await rig.call('posix/qsub', '-o', 'o', '-j', 'oe', 'job.sh')
  rig.left = [{ both: 'a' }, { both: 'b' }, { stdout: 'third\n' }, { stdout: 'last\n' }]
  await rig.call('slurm/squeue')
  assert.match(read(rig, 'o'), /^last\ngridnode: job \d+, \S*both .*\n$/)
})

t('the error file states once that a task has exceeded its memory', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  await rig.call('slurm/sbatch', '-o', 'o', '-e', 'e', '--wrap', 'true')
  rig.left = { stdout: 'continued\n' }
  rig.taskRow = { state: 'failed', reason: 'memory', exitCode: 137 }
  for (const _ of [1, 2]) assert.equal((await rig.call('slurm/squeue')).err, '')
  assert.equal(read(rig, 'o'), 'continued\n')
  assert.match(read(rig, 'e'), /^gridnode: job \d+: killed at b\.example: memory limit exceeded\n$/)
})

t('the tasks of a Slurm array keep their lines in an output file that they share', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  writeFileSync(join(rig.cwd, 'o'), 'earlier job\n')
  await rig.call('slurm/sbatch', '-a', '0-2', '-o', 'o', '-e', 'e%a', '--wrap', 'true')
  writeFileSync(join(rig.cwd, 'e1'), 'earlier job\n')
  rig.isArray = true
  rig.left = [0, 1, 2].map((task) => ({ stdout: `out ${task}\n`, stderr: `error ${task}\n` }))
  await rig.call('slurm/squeue')
  assert.equal([read(rig, 'o'), read(rig, 'e1')], ['out 0\nout 1\nout 2\n', 'error 1\n'])
})

t('the results of a cancelled job are in place when the command returns', async (ctx) => {
  for (const command of ['slurm/scancel', 'posix/qdel', 'grid_engine/qdel', 'lsf/bkill']) {
    const rig = await openUncheckedRig(ctx)
    await rig.call('slurm/sbatch', '--wrap', 'true')
    rig.left = { 't.csv': 'old\n' }
    const { err } = await rig.call(command, decimalOf(rig.job().id))
    assert.equal([command, err, read(rig, 't.csv')], [command, '', 'old\n'])
    rmSync(join(rig.cwd, 't.csv'))
    await rig.call('slurm/squeue')
    assert.ok(!existsSync(join(rig.cwd, 't.csv')))
  }
})

t('late results of a cancelled job are merged unless another job has followed', async (ctx) => {
  for (const isFollowed of [false, true]) {
    const rig = await openUncheckedRig(ctx)
    await rig.call('slurm/sbatch', '-o', 'o', '--wrap', 'true')
    const { code, err } = await rig.call('slurm/scancel', decimalOf(rig.job().id))
    assert.equal([code, err.includes('not been copied back yet')], [0, true])
    const next = await openUncheckedRig(ctx, isFollowed ? { cwd: rig.cwd } : {})
    Object.assign(next.env, rig.env)
    await next.call('slurm/sbatch', '--wrap', 'true')
    rig.left = { 't.csv': 'old\n', stdout: 'out\n' }
    await rig.call('slurm/squeue')
    assert.equal(existsSync(join(rig.cwd, 't.csv')), !isFollowed)
    assert.match(read(rig, 'o'), isFollowed ? /^out\n.*after it was cancelled.*fetch/ : /^out\n$/)
    assert.equal(recordsOf(rig).get(rig.job().id)?.totals?.unapplied, Number(isFollowed))
  }
})

t('expired results are reported once in the error file and by the next command', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  await rig.call('slurm/sbatch', '-a', '3-4', '-o', 'o.%a', '--wrap', 'true')
  const { id } = rig.job()
  // The fixture keeps only its last job.
  await rig.call('slurm/sbatch', '--wrap', 'true')
  const args = ['compat', '--dir', rig.node.directory, '--as', 'slurm/squeue']
  const later = () => run(ctx, args, { env: rig.env, nowEpochMs: fixtureEpochMs + 86_400_000 })
  const { err } = await later()
  assert.match(err, /^gridnode: job \d+: its results were not copied back.*expired.*\n$/)
  assert.equal([(await later()).err, read(rig, 'o.3')], ['', err])
  // [COMMIT-6] A restore can bring the job back.
  assert.equal(recordsOf(rig).get(id)?.rejected, [3, 4])
})

t('waiting for a job includes a long copy by another process', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  await rig.call('slurm/sbatch', '--wrap', 'true')
  const [job, records] = [rig.job().id, recordsOf(rig)]
  let nowEpochMs = 0
  const terminal = {
    env: rig.env,
    err: { write: async () => undefined },
    nowEpochMs: () => nowEpochMs,
    sleep: async () => {
      if ((nowEpochMs += 10_000) > 90_000) release()
    },
  } as unknown as Terminal
  const release = (await openRecords(terminal).lockFiles())!
  const call = async (route: string) => {
    if (route !== 'GET /v1/batch') throw failure('not_found', route)
    return [{ job, endedEpochMs: 1, taskRows: [{ task: 0, state: 'done' }] }]
  }
  const context = { terminal, client: () => ({ call }) } as unknown as CommandContext
  assert.equal(await finishCopyBack(context, job, AbortSignal.abort()), 124)
  assert.equal([await finishCopyBack(context, job), records.get(job)?.whole], [0, true])
})

// Tests the names of jobs and tasks in the batch commands: ids in the forms of each scheduler, and
// job names.

import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import { decimalOf } from '../../../../protocol/base/decimal-id.ts'
import { assert, suite } from '../../../harness.ts'
import { activeJob } from '../../fixtures.ts'
import { call, rows } from './rows.ts'
import { openRig, put } from './submit-rig.ts'

const t = suite('job ids and names in batch commands')

t("selects a subset of array tasks in each scheduler's syntax", async (ctx) => {
  const rig = await openRig(ctx)
  rig.jobs.push(named('0000000003ef', 'array'))
  const forms: readonly (readonly [command: string, tasks: string | undefined])[] = [
    ['slurm/scancel 1007', undefined],
    ['slurm/scancel 1007_[2-3]', '2-3'],
    ['slurm/scancel 1007_[2,5-6]', '2,5-6'],
    ['slurm/scancel 1007_[4-9%2]', '4-9'],
    ['slurm/scontrol hold 1007_[1-9:4]', '1,5,9'],
    ['slurm/scontrol release 1007_3', '3'],
    ['posix/qdel 1007[2-3].a.example', '2-3'],
    ['posix/qhold 1007[].a.example', undefined],
    ['torque/qdel -t 2-3,5 1007[]', '2-3,5'],
    ['torque/qhold -t 4 1007[].a.example', '4'],
    ['lsf/bkill 1007[1-5:2,8]', '1,3,5,8'],
    ['grid_engine/qdel 1007.2-8:3', '2,5,8'],
    ['grid_engine/qdel 1007 -t 2-3', '2-3'],
    ['grid_engine/qhold 1007 -t 2', '2'],
    ['grid_engine/qmod -sj 1007.4', '4'],
  ]
  for (const [command, tasks] of forms) {
    const [as = '', ...args] = command.split(' ')
    const ran = await rig.call(as, ...args)
    assert.equal([command, ran.code, ran.err], [command, 0, ''])
    const [request, ...others] = rig.requests.splice(0)
    assert.equal(
      [command, request?.['job'], request?.['tasks'], others],
      [command, '0000000003ef', tasks, []],
    )
  }
  for (const bad of ['1007_[2-', '1007_[3-2]', '1007[', '1007_x']) {
    const ran = await rig.call('slurm/scancel', bad)
    assert.equal([bad, ran.code, rig.requests], [bad, 1, []])
  }
})

t('shows a waiting task as pending, and a cancelled one as cancelled', async (ctx) => {
  const squeue = async (id: string): Promise<string> =>
    (await call(ctx, 'slurm/squeue', ['-h', '-t', 'all', '-o', '%i %t', '-j', id])).out
  assert.equal(await squeue('1007_5'), '1007_5 PD\n')
  assert.equal(await squeue('1007_[3-5,10]'), '1007_[4-5] PD\n1007_10 PD\n1007_3 CG\n')
  assert.equal(await squeue('1007_11'), '1007_11 CA\n')
  const sacct = await call(ctx, 'slurm/sacct', ['-nPj', '1007_5', '-o', 'JobID,State'])
  assert.equal(sacct.out, '1007_5|PENDING\n')
  const shown = await call(ctx, 'slurm/scontrol', ['show', 'job', '1007_5'])
  assert.match(shown.out, 'ArrayTaskId=5 JobName=many')
  const pbs = await call(ctx, 'posix/qstat', ['-f', '1007[5]'])
  assert.match(pbs.out, /^Job Id: 1007\[5\]\.a\.example\n[^]* job_state = Q\n/)
  const lsf = await call(ctx, 'lsf/bjobs', ['-noheader', '-o', 'jobid jobindex stat', '1007[5]'])
  assert.equal(lsf.out, '1007    5        PEND\n')
  const none = await call(ctx, 'slurm/squeue', ['-j', '1007_12'])
  assert.equal([none.code, none.err], [1, 'slurm_load_jobs error: Invalid job id specified\n'])
})

t('scancel with a state filter cancels only the tasks in that state', async (ctx) => {
  const tasks: unknown[] = []
  const { parseSealed } = await import('../../../../protocol/base/envelope.ts')
  await call(ctx, 'slurm/scancel', ['-t', 'PENDING', '-n', 'many'], {
    'POST /v1/ask': ({ text }) => {
      const sealed = parseSealed((JSON.parse(text) as { note: string }).note, { bytesMax: 1e6 })
      if (sealed.ok) tasks.push((sealed.value.body as { tasks: string }).tasks)
      return { json: { kind: 'value', value: {} } }
    },
  })
  assert.equal(tasks, ['4-10'])
})

t('bkill, bstop and bresume require a job id', async (ctx) => {
  const rig = await openRig(ctx)
  for (const command of ['bkill', 'bstop', 'bresume']) {
    const ran = await rig.call(`lsf/${command}`)
    assert.equal([ran.code, rig.requests], [1, []])
    assert.match(ran.err, 'Job ID is not specified')
  }
})

t('bkill by name cancels the last matching job, or all of them with id 0', async (ctx) => {
  const open = rows
    .filter(({ endedEpochMs }) => endedEpochMs === undefined)
    .map((row) => ({
      ...row,
      submittedEpochMs: row.submittedEpochMs + (row.name === 'runs' ? 1 : 0),
    }))
  const routes = {
    'GET /v1/batch': { json: open },
    'POST /v1/ask': { json: { kind: 'value', value: {} } },
  }
  const ended = async (...jobs: readonly string[]): Promise<string> =>
    (await call(ctx, 'lsf/bkill', ['-u', 'alice', '-J', '*n*', ...jobs], routes)).out
  assert.equal(await ended(), 'Job <1002> is being terminated\n')
  assert.equal(await ended('0'), 'Job <1002> is being terminated\nJob <1007> is being terminated\n')
})

function named(job: string, name: string, over: Partial<JobSummary> = {}): JobSummary {
  return { ...activeJob, job, name, ...over }
}

t('a Grid Engine dependency by name waits for all unfinished jobs of that name', async (ctx) => {
  const rig = await openRig(ctx)
  put(rig, { 'a.sh': 'true\n' })
  rig.jobs.push(
    named('00000000000a', 'align'),
    named('00000000000b', 'align'),
    named('00000000000c', 'other'),
    named('00000000000d', 'align', { endedEpochMs: 1 }),
  )
  const after = async (name: string): Promise<unknown> => {
    const ran = await rig.call('grid_engine/qsub', '-hold_jid', name, 'a.sh')
    assert.equal([ran.code, ran.err], [0, ''])
    return (rig.job().body['after'] as { job: string }[] | undefined)?.map(({ job }) => job)
  }
  assert.equal(await after('align'), ['00000000000a', '00000000000b'])
  assert.equal(await after('al*,oth?r'), ['00000000000a', '00000000000b', '00000000000c'])
  assert.equal(await after('nobody'), undefined)
  const asked = rig.node.asked.filter(({ method, path }) => method === 'GET' && path === '/v1/jobs')
  assert.ok(asked.every(({ query }) => /^[0-9a-f]{64}$/.test(query['owner'] ?? '')))
  await rig.call('grid_engine/qdel', 'align')
  assert.equal(
    rig.requests.map(({ job }) => job),
    ['00000000000a', '00000000000b', '00000000000d'],
  )
})

t(
  'an LSF dependency by name selects the newest job with that name, even if it has finished',
  async (ctx) => {
    const rig = await openRig(ctx)
    rig.jobs.push(
      named('00000000000a', 'align', { endedEpochMs: 1 }),
      named('00000000000b', 'align'),
    )
    const after = async (condition: string): Promise<unknown> => {
      const ran = await rig.call('lsf/bsub', '-w', condition, 'true')
      assert.equal([ran.code, ran.err], [0, ''])
      return (rig.job().body['after'] as { job: string }[]).map(({ job }) => job)
    }
    assert.equal(await after('done(align)'), ['00000000000a'])
    assert.equal(await after('done("al*")'), ['00000000000a', '00000000000b'])
    const none = await rig.call('lsf/bsub', '-w', 'done(nobody)', 'true')
    assert.match(none.err, 'dependency nobody not found among your jobs at this site')
  },
)

t('bjobs and bkill accept * in a job name', async (ctx) => {
  const { out } = await call(ctx, 'lsf/bjobs', ['-noheader', '-o', 'jobid', '-J', 'w*s'])
  assert.equal(out, `${decimalOf('0000000003e9')}\n`)
})

// Tests batch jobs that run in the original directories at an embedded site of their owner, and what
// happens when some of their tasks or relatives run at another site.
// group: in-place-sites

import { spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { BatchRow, ResultTree } from '../../../protocol/api/batch.ts'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { attempt, run } from '../batch-place.ts'
import { program } from '../site.ts'
import {
  ended,
  gridnode,
  home,
  newPlace,
  occupy,
  openSites,
  read,
  rowOf,
  sbatch,
  sites,
} from './two-sites.ts'

const t = suite('jobs in place at an embedded site')
t.before(openSites)

t(
  '[OWNER-2] a running job and its directory see each other, and logs, exec and status work',
  async () => {
    const here = newPlace({}, { MY_API_TOKEN: 'hunter2-hunter2' })
    const script = `echo "$MY_API_TOKEN $HOME $PWD" >seen; echo out; echo error >&2; srun -n1 pwd
    until [ -e STOP ] || [ ! -e seen ]; do sleep 0.1; done; truncate -s 11G large; echo last`
    const id = sbatch(here, '--wrap', script)
    const output = `out\nerror\n${here.directory}\n`
    await eventually(() => read(here, `slurm-${id}.out`).split('\n').length > 3)
    assert.equal(read(here, `slurm-${id}.out`), output)
    assert.equal(read(here, 'seen'), `hunter2-hunter2 ${here.env['HOME']} ${here.directory}\n`)
    const { job } = await rowOf(id)
    await eventually(async () => (await rowOf(id)).taskRows[0]?.state === 'running')
    assert.equal(gridnode(here, 'logs', job), output)
    gridnode(here, 'exec', job, '--', 'touch', 'STOP')
    const row = await ended(id)
    assert.equal([row.state, row.taskRows[0]!.inPlace, row.copyBack], ['done', true, undefined])
    assert.equal(statSync(join(here.directory, 'large')).size, 11 * 2 ** 30)
    assert.equal(readdirSync(here.directory).toSorted(), [
      'STOP',
      'large',
      'seen',
      `slurm-${id}.out`,
    ])
    assert.match(gridnode(here, 'status', job), /done +a\.example .* in place/)
    writeFileSync(join(here.directory, `slurm-${id}.out`), 'another job\n')
    assert.equal(gridnode(here, 'logs', job), `${output}last\n`)
    const search = spawnSync('grep', ['-rlas', 'hunter2', join(home().directory, 'db')])
    assert.equal(search.stdout.toString(), '', '[OWNER-3] the database has no secret')
  },
)

t(
  '[OWNER-2] streams are appended to, shortened in the logs, or reported as unwritable',
  async () => {
    const here = newPlace({ log: 'earlier\n', file: '' })
    const id = sbatch(
      here,
      '-W',
      '-olog',
      '-eerrors/%x',
      '-Jx',
      '--open-mode=append',
      '--wrap',
      'echo new; seq 300000 >&2',
    )
    assert.equal(read(here, 'log'), 'earlier\nnew\n')
    assert.equal(read(here, 'errors/x').split('\n').length, 300_001)
    const { job } = await rowOf(id)
    assert.equal(gridnode(here, 'logs', job), 'new\n')
    const errors = run(here, [
      'sh',
      '-c',
      `${program} logs --stream=stderr ${job} | grep -e gridnode -e '^300000$'`,
    ])
    assert.match(errors, /the entire output is in .*errors\/x\n300000\n$/)
    const failed = await ended(sbatch(here, '-ofile/out', '--wrap', 'touch ran'))
    assert.equal([failed.state, existsSync(join(here.directory, 'ran'))], ['failed', false])
    assert.match(
      gridnode(here, 'logs', '--stream=stderr', failed.job),
      /cannot write to .*file\/out/,
    )
  },
)

t('a job submits its successor, and scancel stops that', async () => {
  const here = newPlace({ 'next.sh': '#!/bin/sh\necho $$ >pid; exec sleep 250\n' })
  sbatch(here, '--wrap', 'sbatch --parsable next.sh >id')
  const pid = await eventually(() => read(here, 'pid').trim() || undefined)
  const id = await eventually(() => read(here, 'id').trim() || undefined)
  run(here, ['scancel', id])
  assert.equal((await ended(id)).state, 'cancelled')
  assert.ok(!existsSync(`/proc/${pid}`))
})

t('[OWNER-5] an input that is too large keeps its job at a full home', async (ctx) => {
  const release = await occupy(ctx, 2)
  const here = newPlace()
  mkdirSync(join(here.directory, 'data'))
  for (const name of ['data/1', 'data/2']) {
    writeFileSync(join(here.directory, name), '')
    truncateSync(join(here.directory, name), 100 * 2 ** 30)
  }
  const ids = [
    'head -qc1 data/1 data/2 | wc -c',
    'for f in data/*; do head -c1 $f; done | wc -c',
  ].map((script) => {
    const { out, err } = attempt(here, ['sbatch', '--parsable', '--wrap', script])
    assert.match(err, /the job runs at this site: .*(too large|does not fit)/)
    return out.trim()
  })
  await release()
  for (const id of ids) {
    await ended(id)
    assert.equal(read(here, `slurm-${id}.out`), '2\n')
  }
})

t('[OWNER-5] a secret variable keeps its job at a full home, unless it is named', async (ctx) => {
  const release = await occupy(ctx, 2)
  const plain = newPlace()
  const here = { ...plain, env: { ...plain.env, API_TOKEN: 'value' } }
  const words = ['--wrap', 'echo $GRIDNODE_SITE $API_TOKEN']
  const { out, err } = attempt(here, ['sbatch', '--parsable', ...words])
  assert.match(err, /the job runs at this site: it uses the variable API_TOKEN/)
  const named = sbatch(here, '--export=ALL,API_TOKEN', ...words)
  await eventually(() => read(here, `slurm-${named}.out`).includes('b.example value\n'))
  await release()
  await ended(out.trim())
  assert.equal(read(here, `slurm-${out.trim()}.out`), 'a.example value\n')
})

t(
  '[VAR-14] a job has its parameters elsewhere, and returns if its program needs a secret',
  async (ctx) => {
    const release = await occupy(ctx, 2)
    const program = `import os\nprint(*map(os.getenv, ['GRIDNODE_SITE', 'TEMP', 'ENV', 'OBS_KEY']))\n`
    const [plain, secret] = [{}, { OBS_KEY: 'leiden' }].map((more) => {
      const here = newPlace(
        { 'run.py': program },
        { TEMP: '310', ENV: 'prod', TMP: '/absent', ...more },
      )
      return { here, id: sbatch(here, '--wrap', 'echo $TMP >tmp; python3 run.py >result') }
    })
    await ended(plain!.id)
    assert.equal(read(plain!.here, 'result'), 'b.example 310 prod None\n')
    assert.equal(read(plain!.here, 'tmp'), '/absent\n')
    await eventually(() =>
      gridnode(secret!.here, 'status', secret!.id).includes('lacked the variable OBS_KEY'),
    )
    await release()
    await ended(secret!.id)
    assert.equal(read(secret!.here, 'result'), 'a.example 310 prod leiden\n')
  },
)

t('[OWNER-5] an array runs partly in place, and copy-back deletes nothing', async (ctx) => {
  await occupy(ctx, 1)
  const here = newPlace({ input: 'x\n' })
  const id = sbatch(
    here,
    '-W',
    '-a1-3',
    '--wrap',
    'sleep 3; cp input $SLURM_ARRAY_TASK_ID.txt; echo $GRIDNODE_SITE',
  )
  const { job, taskRows } = await rowOf(id)
  assert.equal(new Set(taskRows.map(({ site, inPlace }) => `${site} ${inPlace}`)).size, 2)
  for (const { task, site, inPlace = false } of taskRows) {
    assert.equal(inPlace, site === 'a.example')
    assert.equal(
      [read(here, `${task}.txt`), read(here, `slurm-${id}_${task}.out`)],
      ['x\n', `${site}\n`],
    )
  }
  assert.equal(read(here, 'input'), 'x\n')
  const task = String(taskRows.find(({ inPlace }) => inPlace)!.task)
  const { given } = await home().client.get<ResultTree>(`/v1/jobs/${job}/tree`, { task })
  assert.equal(given?.files, [], 'a task in place has got no files')
})

t("[OWNER-5] a dependent job sees its parents' files, wherever either runs", async () => {
  const here = newPlace({ log: '' })
  let parent: string[] = []
  for (const sites of ['home', 'home', 'remote', 'home', 'remote', 'a.example,b.example']) {
    const options = `${here.env['GRIDNODE_BATCH_OPTIONS']} --sites=${sites}`
    const there = { ...here, env: { ...here.env, GRIDNODE_BATCH_OPTIONS: options } }
    const script = 'sleep 1; n=$(wc -l <log); echo $n >>log'
    parent = [`--dependency=afterok:${sbatch(there, ...parent, '--wrap', script)}`]
  }
  await eventually(() => read(here, 'log').split('\n').length > 6)
  assert.equal(read(here, 'log'), '0\n1\n2\n3\n4\n5\n')
})

t('[OWNER-4] a task that has run in place is requeued at the home only', async () => {
  const here = newPlace()
  const script = 'echo $GRIDNODE_SITE >>runs; [ -n "$SLURM_RESTART_COUNT" ] || exec sleep 250'
  // A held job gets a snapshot, so it is free to leave.
  const id = sbatch(here, '--hold', '-c2', '--wrap', script)
  run(here, ['scontrol', 'release', id])
  await eventually(
    async () => (await rowOf(id)).taskRows[0]?.state === 'running' && read(here, 'runs') !== '',
  )
  assert.equal((await rowOf(id)).allowedSites, undefined)
  run(here, ['scontrol', 'requeue', id])
  assert.equal((await ended(id)).allowedSites, ['a.example'])
  assert.equal(read(here, 'runs'), 'a.example\na.example\n')
})

t('[OWNER-1] submit keeps its own directory, and sees all other paths as its owner', () => {
  const [here, other] = [newPlace({ input: 'in\n' }), newPlace({ data: 'data\n' })]
  const hidden = Buffer.from(other.directory).toString('base64')
  const script = `cat input ../${other.directory.split('/').at(-1)}/data >copy; date >$(echo ${hidden} | base64 -d)/written`
  const options = ['--memory=64MiB', '--share', other.directory, '--fetch', 'results']
  gridnode(here, 'submit', ...options, '--', 'sh', '-c', script)
  assert.equal([read(here, 'results/copy'), read(here, 'copy')], ['in\ndata\n', ''])
  assert.ok(read(other, 'written') !== '')
})

t('[OWNER-1] a guest stays in the sandbox', () => {
  // On one machine, the owner has the path too, and so would be warned of a missed file.
  const options = '--memory=64MiB --sites=remote'
  const here = newPlace(
    {},
    { GRIDNODE_BATCH_OPTIONS: options, GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' },
  )
  const hidden = Buffer.from(sites()[1]!.directory).toString('base64')
  const id = sbatch(
    here,
    '-W',
    '--wrap',
    `ls $(echo ${hidden} | base64 -d)/keys 2>/dev/null; echo $GRIDNODE_SITE`,
  )
  assert.equal(read(here, `slurm-${id}.out`), 'b.example\n')
})

t('[OWNER-1] a token neither runs a job in place nor enters one', async (ctx) => {
  const here = newPlace()
  const token = gridnode(here, 'token', 'add', 'portal', '--scope=all', '--budget=2000').trim()
  const { GRIDNODE_DIR: _, ...env } = here.env
  const portal = { ...here, env: { ...env, GRIDNODE_TOKEN: token } }
  const hidden = Buffer.from(home().directory).toString('base64')
  const script = `ls $(echo ${hidden} | base64 -d)/keys 2>/dev/null | wc -l`
  const options = ['-qw', '--sites=home', '--memory=64MiB', '--', 'sh', '-c', script]
  const counts = [portal, here].map((one) =>
    Number(gridnode(one, 'logs', gridnode(one, 'submit', ...options).trim())),
  )
  assert.equal(counts.map(Math.sign), [0, 1])
  await occupy(ctx, 1)
  const { job } = await eventually(async () => {
    const rows = await home().client.get<readonly BatchRow[]>('/v1/batch')
    return rows.find(({ taskRows }) => taskRows[0]?.state === 'running')
  })
  assert.match(attempt(portal, [program, 'exec', job, '--', 'true']).err, /runs in place/)
})

t('resubmit refuses to repeat a job without the files that it used in place', async (ctx) => {
  const here = newPlace(
    { input: 'one\n' },
    { GRIDNODE_BATCH_OPTIONS: '--memory=256MiB --sites=home' },
  )
  const id = sbatch(here, '--wrap', 'cat input')
  await ended(id)
  const withoutRecord = { ...here, env: { ...here.env, XDG_STATE_HOME: ctx.tmp() } }
  const { code, err } = attempt(withoutRecord, [program, 'resubmit', id])
  assert.match(err, 'cannot provide a copy of the job and its inputs')
  assert.equal(code, 1)
})

t('health tells a site without in_place how to switch, and stays OK', async () => {
  const file = join(home().directory, 'gridnode.toml')
  const before = await home().client.get<HealthResponse>('/v1/health')
  writeFileSync(file, readFileSync(file, 'utf8').replace(/^in_place = true\n/m, ''))
  await home().bringUp()
  const { state, findings } = await home().client.get<HealthResponse>('/v1/health')
  assert.match(findings.find(({ check }) => check === 'in_place')!.todo, /accounts.in_place = true/)
  assert.equal(state, before.state)
  assert.equal((await ended(sbatch(newPlace(), '--wrap', 'true'))).taskRows[0]!.inPlace, undefined)
})

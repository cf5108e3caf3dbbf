// Tests the state of a copy-back in `status`, its effect on `job purge` and `cancel`, and the loss of its record.
// group: batch-sites

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ResultTrees } from '../../../protocol/api/batch.ts'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { attempt, follow, place, run, siteFor } from '../batch-place.ts'
import type { Federation } from '../federation.ts'
import { batchSites } from '../shared-sites.ts'
import { program } from '../site.ts'

const t = suite('the state of a copy-back')
let federation: Federation
let folder = ''

t.before(async (ctx) => {
  if (spawnSync('bwrap', ['--version']).status !== 0) ctx.skip('needs bwrap')
  folder = ctx.tmp()
  federation = await batchSites(ctx)
})

/** A directory whose commands start no background process, as if it had been killed. */
function openDirectory(name: string) {
  const { client, directory: node } = federation.sites[0]!
  const { directory, env } = place(folder, name, { node, flavour: 'slurm' })
  // The background process of an earlier test must not find this test's jobs.
  const own = { GRIDNODE_DIR: siteFor(folder, node), XDG_STATE_HOME: join(folder, `${name}-state`) }
  const withHelper = { directory, env: { ...env, ...own } }
  const here = { directory, env: { ...withHelper.env, GRIDNODE_BATCH_HELPER: 'off' } }
  const path = (file: string): string => join(directory, file)
  return {
    withHelper,
    path,
    state: (...parts: string[]) => join(own.XDG_STATE_HOME, 'gridnode/batch', ...parts),
    sacct: (job: string) => attempt(here, ['sacct', '-nXP', '-oState,ExitCode', '-j', job]),
    read: (file: string) => readFileSync(path(file), 'utf8'),
    gridnode: (...args: string[]) => attempt(here, [program, ...args]),
    status: (...args: string[]) => run(here, [program, 'status', ...args]).replaceAll(/\s+/g, ' '),
    submit(script: string, ...options: string[]): string {
      return run(here, ['sbatch', '--parsable', '-o', 'out', ...options, '--wrap', script]).trim()
    },
    until: (job: string, isReached: (detail: JobDetail) => boolean) =>
      eventually(async () => isReached(await client.get<JobDetail>(`/v1/jobs/${job}`))),
  }
}

const hasEnded = ({ endedEpochMs }: JobDetail): boolean => endedEpochMs !== undefined

t('status shows a pending, a blocked and a finished copy-back, and restarts it', async () => {
  const { withHelper, path, read, gridnode, status, submit, until } = openDirectory('states')
  for (const name of ['old', 'kept']) writeFileSync(path(name), 'sent\n')
  const job = submit('rm old; echo task >kept; echo printed')
  await until(job, hasEnded)
  assert.match(status(), 'not copied back')
  assert.match(status(job), /1 task are not copied back yet/)

  writeFileSync(path('.gridnodeignore'), './invalid\n')
  const refused = gridnode('job', 'purge', job)
  assert.equal([refused.code, /not copied back.*--force/.test(refused.err)], [1, true])
  assert.equal(gridnode('wait', job).code, 79)
  assert.match(status(job), /cannot be copied back: .*gridnodeignore/)
  rmSync(path('.gridnodeignore'))

  run(withHelper, [program, 'status'])
  await until(job, ({ copyBack }) => copyBack?.state === 'current')
  assert.equal([read('out'), read('kept'), existsSync(path('old'))], ['printed\n', 'task\n', false])
  assert.match(
    status(job),
    `1 file deleted, 1 file replaced; undo with 'gridnode job restore ${job}'`,
  )
  assert.equal(gridnode('job', 'purge', job).code, 0)
})

t(
  '[COMMIT-5] one response has the trees of several tasks, and the small files that they wrote',
  async () => {
    const { path, read, gridnode, submit, until } = openDirectory('together')
    writeFileSync(path('input'), 'unchanged\n')
    const job = submit(
      'echo printed; echo $SLURM_ARRAY_TASK_ID | tee r$SLURM_ARRAY_TASK_ID >&2',
      '-a1-2',
    )
    await until(job, hasEnded)
    const url = `/v1/jobs/${job}/trees?tasks=2,7,1`
    const { tasks, contents } = await federation.sites[0]!.client.get<ResultTrees>(url)
    const texts = tasks.map(({ task, tree }) => {
      const content = contents[tree?.files.find((one) => one.path === `r${task}`)?.digest ?? '']
      return [task, content && atob(content)]
    })
    assert.equal(texts, [
      [2, '2\n'],
      [7, undefined],
      [1, '1\n'],
    ])
    assert.equal(gridnode('wait', job).code, 0)
    assert.equal([read('r1'), read('r2')], ['1\n', '2\n'])
  },
)

t('conflicts and skipped files are shown, and a purge warns of the latter', async () => {
  const { path, read, gridnode, status, submit } = openDirectory('conflict')
  writeFileSync(path('.gridnodeignore'), '*.gz\n')
  const job = submit('echo task >both; echo x >a.gz')
  writeFileSync(path('both'), 'local\n')
  gridnode('wait', job)
  const { copyBack } = JSON.parse(status('--json', job)) as JobDetail
  assert.equal([copyBack?.conflicts, copyBack?.unapplied, copyBack?.notes?.length], [1, 1, 2])
  for (const note of copyBack!.notes!) assert.equal(read('out').split(note).length, 2)
  const purged = gridnode('job', 'purge', job)
  assert.equal([purged.code, /warning: .*1 file that copy-back/.test(purged.err)], [0, true])
})

t('a purge completes a pending copy-back, unless it is forced', async () => {
  const { path, gridnode, submit, until } = openDirectory('purge')
  const [forced, job] = [submit('touch forced'), submit('touch result')]
  for (const one of [forced, job]) await until(one, hasEnded)
  assert.equal(gridnode('job', 'purge', '--force', forced).code, 0)
  assert.equal(gridnode('job', 'purge', job).code, 0)
  assert.equal([existsSync(path('forced')), existsSync(path('result'))], [false, true])
})

t('rows of a cancelled job do not return after the user has removed them', async () => {
  const { path, read, gridnode, submit, until } = openDirectory('cancel')
  const job = submit('echo old >>t.csv; echo started; sleep 280')
  await until(job, ({ tasks }) => tasks.running === 1)
  await eventually(() => gridnode('logs', job).out.includes('started'))
  assert.equal(gridnode('cancel', job).code, 0)
  rmSync(path('t.csv'), { force: true })
  gridnode('wait', submit('echo new >>t.csv'), job)
  assert.equal(read('t.csv'), 'new\n')
})

const damages = {
  'an empty record': ['open', (file: string) => writeFileSync(file, '')],
  'a deleted record': ['open', (file: string) => rmSync(file)],
  'a damaged listing': ['sent', (file: string) => writeFileSync(file, 'x')],
} as const

for (const [name, [directory, damage]] of Object.entries(damages)) {
  t(`[COMMIT-6] a job with ${name} fails, and its results can be fetched`, async () => {
    const { path, state, read, gridnode, sacct, submit } = openDirectory(name.replaceAll(' ', '-'))
    const job = submit('echo result >res')
    const file = state(directory, readdirSync(state(directory))[0]!)
    damage(file)
    const { out, err } = await eventually(() => {
      const listed = sacct(job)
      return /PENDING|RUNNING/.test(listed.out) ? undefined : listed
    })
    assert.equal([out, existsSync(path('res'))], ['FAILED|79:0\n', false])
    for (const part of [file, `'gridnode fetch ${job}'`]) assert.match(err, part)
    assert.equal([gridnode('wait', job).code, gridnode('fetch', job, 'saved').code], [79, 0])
    assert.equal(read('saved/res'), 'result\n')
  })
}

t('[COMMIT-6] a job is unfinished where nothing shows its copy-back', async () => {
  const [own, other] = [openDirectory('own'), openDirectory('other')]
  const job = own.submit('touch result')
  await own.until(job, hasEnded)
  const [listed, waited] = [other.sacct(job), other.gridnode('wait', job)]
  assert.equal([listed.out, waited.code], ['RUNNING|0:0\n', 79])
  for (const { err } of [listed, waited])
    for (const part of [other.state('open'), `'gridnode fetch ${job}'`]) assert.match(err, part)
  assert.equal(other.gridnode('wait', '--fetch=saved', job).code, 0)

  assert.equal([own.gridnode('wait', job).code, existsSync(own.path('result'))], [0, true])
  // The home's report is enough, as after the record has been pruned.
  rmSync(own.state('whole'), { recursive: true })
  for (const { sacct, gridnode } of [own, other])
    assert.equal(
      [sacct(job).out, sacct(job).err, gridnode('wait', job).code],
      ['COMPLETED|0:0\n', '', 0],
    )
})

t('[COMMIT-6] sbatch --wait fails if the entire state is deleted', async () => {
  const { withHelper, state } = openDirectory('deleted')
  const here = { ...withHelper, env: { ...withHelper.env, GRIDNODE_BATCH_HELPER: 'off' } }
  const waiting = follow(here, ['sbatch', '--wait', '--wrap', 'echo started; sleep 5'])
  await eventually(() => readdirSync(here.directory).some((name) => name.endsWith('.out')))
  rmSync(state(), { recursive: true })
  const { code, err } = await waiting
  assert.equal([code, /open\/\w+ is missing.*gridnode fetch/.test(err)], [79, true], err)
})

t('[COMMIT-6] a dependent job does not succeed without the results of its parent', async () => {
  const { path, state, sacct, submit, until } = openDirectory('dependent')
  const parent = submit('echo a >a')
  const [record] = readdirSync(state('open'))
  const child = submit('cat a >b', `--dependency=afterok:${parent}`)
  writeFileSync(state('open', record!), '')
  await until(child, hasEnded)
  assert.equal([sacct(child).out, existsSync(path('b'))], ['FAILED|79:0\n', false])
})

// Tests how the wrappers divide a command between a fixture daemon and the scheduler, for native
// jobs with tasks at other sites. The scheduler's commands are scripts that record their arguments.

import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Flavor } from '../../../../cli/compat/batch/version-help.ts'
import { wrapperText } from '../../../../cli/compat/coexist/wrapper.ts'
import { commandSets } from '../../../../cli/compat/command-set.ts'
import { servedNames } from '../../../../cli/compat/server/served-commands.ts'
import { programFile } from '../../../../node/system/c-programs.ts'
import type { BatchRow } from '../../../../protocol/api/batch.ts'
import { parseSealed } from '../../../../protocol/base/envelope.ts'
import { singleQuoted } from '../../../../protocol/base/shell-word.ts'
import { program as gridnode } from '../../../e2e/site.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { fixtureNode, type Ran } from '../../fixture-node.ts'
import { counts } from '../../fixtures.ts'
import { rows } from '../batch/rows.ts'

const t = suite('batch commands beside the native ones')
const schedulers = {
  slurm: 'slurm',
  posix: 'pbs',
  torque: 'torque',
  grid_engine: 'grid-engine',
  lsf: 'lsf',
}

/** Job 5 is in the scheduler. Job 6, and task 2 of the array 7, have left. gridnode runs 100000001. */
function jobsOf(scheduler: string): readonly BatchRow[] {
  const [pending, running] = [rows[0]!, rows[1]!]
  const job = (number: number, row: BatchRow, away?: string): BatchRow => ({
    ...row,
    job: `a${String(number).padStart(11, '0')}`,
    number,
    name: `job${number}`.slice(0, 5),
    ...(away !== undefined && { native: { id: String(number), scheduler, away } }),
  })
  const taskRows = [{ ...running.taskRows[0]!, task: 2 }]
  const array = { ...running, array: true, waiting: '1,3', tasks: counts({ total: 3 }), taskRows }
  const schedulerJobs = [{ name: 'gn-0123456789abcdef', id: '9' }]
  return [
    job(5, pending, ''),
    job(6, running, '0'),
    job(7, array, '2'),
    job(100_000_001, { ...running, schedulerJobs }),
  ]
}

/** @param outputs what each of the scheduler's commands prints */
async function cluster(
  ctx: Context,
  flavor: Flavor,
  outputs: Readonly<Record<string, string>> = {},
  { program = gridnode, site = '', scheduler = schedulers[flavor] } = {},
) {
  const home = ctx.tmp()
  const jobs = jobsOf(scheduler)
  const node = await fixtureNode(ctx, {
    'GET /v1/info': { json: { site: 'a.example', federationName: 'fed', scheduler } },
    'GET /v1/offers': { json: [] },
    'GET /v1/peers': { json: [{ site: 'down.example' }] },
    'GET /v1/batch': ({ query }) => ({
      json: jobs.filter(
        ({ number }) => !query['jobs'] || query['numbers']?.split(',').includes(String(number)),
      ),
    }),
    'POST /v1/ask': { json: { kind: 'value', value: {} } },
  })
  const [own, real, log] = [join(home, 'own'), join(home, 'real'), join(home, 'log')]
  for (const directory of [own, real]) mkdirSync(directory)
  const prefix = assert.accepted(programFile('client')).replace(/\w+$/, '')
  for (const name of Object.keys(commandSets[flavor])) {
    const client = servedNames.includes(name) ? prefix : undefined
    const wrapper = wrapperText({ program, site: site || node.directory, flavor, name, client })
    writeFileSync(join(own, name), wrapper, { mode: 0o755 })
    const text = `#!/bin/sh\necho ${name} "$@" >>${log}\nprintf %s ${singleQuoted(outputs[name] ?? '')}\n`
    writeFileSync(join(real, name), text, { mode: 0o755 })
  }
  return async (line: string, env = {}): Promise<Ran & Record<'real' | 'own', string[]>> => {
    writeFileSync(log, '')
    const PATH = `${own}:${real}:/usr/bin:/bin`
    const options = {
      cwd: home,
      env: { HOME: home, GRIDNODE_USER: 'alice', PATH, XDG_RUNTIME_DIR: home, ...env },
    }
    const ran = await new Promise<Ran>((done) => {
      const child = execFile('/bin/sh', ['-c', line], options, (_, out, err) =>
        done({ code: child.exitCode ?? -1, out, err }),
      )
    })
    const requests = node.asked.splice(0).filter(({ path }) => path === '/v1/ask')
    const jobsAsked = requests.map(({ text }) => {
      const { note } = JSON.parse(text) as { note: string }
      const { body } = assert.accepted(parseSealed(note, { bytesMax: 100_000 }))
      const { job, tasks } = body as { job: string; tasks?: string }
      return `${Number(job.slice(1))}${tasks ? `_${tasks}` : ''}`
    })
    return { ...ran, own: jobsAsked, real: readFileSync(log, 'utf8').split('\n').slice(0, -1) }
  }
}

const firstWords = (text: string): string[] => text.match(/^ *\d\S*/gm)!.map((one) => one.trim())

t('squeue hides placeholders, also within a pending range', async (ctx) => {
  const lines = [
    'JOBID|NAME|JOBID ST',
    '5|a|5 PD',
    '6|b|6 PD',
    '7_[1-3]|c|7_[1-3] PD',
    '8|\xe9|8 R',
  ]
  const squeue = `${[...lines, '9|gn-0123456789abcdef|9 R'].join('\n').replaceAll('|', '\x1f')}\n`
  const run = await cluster(ctx, 'slurm', { squeue })
  const pending = 'JOBID ST\n5 PD\n7_[1,3] PD\n8 R\n'
  assert.equal((await run('squeue -o "%i %t"')).out, `${pending}6 R\n7_2 R\n100000001 R\n`)
  assert.equal((await run('squeue -t PD -o "%i %t"')).out, pending)
  assert.equal((await run('squeue -j 5')).real, ['squeue -j 5'])
  assert.equal((await run('squeue -j 6')).real, [])
})

t('a query about a site that has no offer does not go to the scheduler', async (ctx) => {
  const run = await cluster(ctx, 'slurm')
  assert.equal((await run('sinfo -M down.example')).real, [])
  assert.equal((await run('sinfo -M other')).real, ['sinfo -M other'])
})

t('the JSON of squeue keeps its large numbers', async (ctx) => {
  const squeue = '{"jobs":[{"job_id":5,"flags":9223372036854775809},{"job_id":6}]}'
  const { out } = await (await cluster(ctx, 'slurm', { squeue }))('squeue --json')
  assert.match(out, '9223372036854775809')
  assert.equal(out.match(/(?<="job_id": )\d+/g), ['5', '6', '7', '100000001'])
})

t(
  'a control command never reaches a placeholder, unless it ends or changes the job',
  async (ctx) => {
    const cases: readonly (readonly [Flavor, line: string, own: string, real: string])[] = [
      [
        'slurm',
        'scontrol release 5,6,7,100000001',
        '6 7_2 100000001',
        'scontrol release 5,7_[1,3]',
      ],
      ['slurm', 'scontrol update job=7 Name=x', '', 'scontrol update job=7 Name=x'],
      ['slurm', 'scontrol update job=6 Name=x', '6', 'scontrol update JobId=6 Name=x'],
      ['slurm', 'scancel 5 7 100000001', '7 100000001', 'scancel 7,scancel 5'],
      ['slurm', 'scancel 6', '6', 'scancel 6'],
      ['slurm', 'scancel 7_2', '7_2', ''],
      ['slurm', 'scancel -t R 7', '7_2', 'scancel -t R 7_[1,3]'],
      ['slurm', 'scancel -s USR1 6 8', '6', 'scancel -s USR1 8'],
      ['posix', "qrls 6.srv '7[].srv' 8.srv", '6 7_2', 'qrls 7[1] 7[3] 8.srv'],
      ['torque', "qdel -t 1-2 '7[]'", '7_2', 'qdel 7[1]'],
      ['grid_engine', 'qrls 5,6,7', '6 7_2', 'qrls 5 7.1 7.3'],
      ['lsf', 'bresume 5 6 7', '6 7_2', 'bresume 5 7[1,3]'],
    ]
    for (const [flavor, line, own, real] of cases) {
      const ran = await (await cluster(ctx, flavor))(line)
      assert.equal([ran.own.join(' '), ran.real.join(), ran.code], [own, real, 0], line + ran.err)
    }
    const long = await (await cluster(ctx, 'slurm'))('scancel 123456789012345')
    assert.equal(long.real, [], 'Slurm would truncate the id')
  },
)

t('a selection does not release placeholders', async (ctx) => {
  const bjobs = JSON.stringify({ RECORDS: ['5', '6', '7', '8'].map((JOBID) => ({ JOBID })) })
  const { own, real } = await (await cluster(ctx, 'lsf', { bjobs }))('bresume -u alice 0')
  assert.equal([own, real.at(-1)], [['100000001', '6', '7_2'], 'bresume 5 7[1,3] 8'])
})

t('qstat of PBS and Torque lists each job once in every format', async (ctx) => {
  const ids = ['5.srv', '6.srv', '7[].srv', '9.srv']
  const expected = ['5.srv', '7[].srv', '6.a.example', '100000001.a.example']
  const qstat = async (flavor: Flavor, args: string, text: string): Promise<string> =>
    (await (await cluster(ctx, flavor, { qstat: text }))(`qstat ${args}`)).out
  const table = await qstat('posix', '', `Job id\n---\n${ids.map((id) => `${id} x\n`).join('')}`)
  assert.equal([firstWords(table), table.match(/Job id/g)?.length], [expected, 1])
  const full = await qstat('posix', '-f', ids.map((id) => `Job Id: ${id}\n    a = b\n\n`).join(''))
  assert.equal(full.match(/(?<=^Job Id: ).*/gm), expected)
  const Jobs = Object.fromEntries(ids.map((id) => [id, {}]))
  const json = await qstat('posix', '-f -F json', JSON.stringify({ Jobs }))
  assert.equal(Object.keys((JSON.parse(json) as { Jobs: object }).Jobs), expected)
  const elements = ids.map((id) => `<Job><Job_Id>${id}</Job_Id></Job>`).join('')
  const xml = await qstat('torque', '-x', `<Data>${elements}</Data>\n`)
  assert.equal(xml.match(/(?<=<Job_Id>)[^<]*/g), expected)
  assert.match(xml, /^<Data>.*<\/Job><\/Data>\n$/)
})

t('bjobs lists each task once in every format', async (ctx) => {
  const tasks = [
    ['5', '0'],
    ['6', '0'],
    ['7', '1'],
    ['7', '2'],
    ['9', '0'],
  ] as const
  const bjobs = async (args: string, text: string): Promise<string> =>
    (await (await cluster(ctx, 'lsf', { bjobs: text }))(`bjobs ${args}`)).out
  const lines = tasks.map(
    ([id, index]) => `${id} alice PEND x${index === '0' ? '' : `[${index}]`}\n`,
  )
  const table = await bjobs('', `JOBID USER\n${lines.join('')}`)
  assert.equal(firstWords(table), ['5', '7', '6', '7', '100000001'])
  const keyed = tasks.map(([id, index]) => `${id} ${index} PEND\n`).join('')
  const states = ['PEND', 'PEND', 'RUN', 'RUN', 'RUN']
  assert.equal(
    await bjobs('-o stat', `JOBID JOBINDEX STAT\n${keyed}`),
    `STAT\n${states.join('\n')}\n`,
  )
  const RECORDS = tasks.map(([JOBID, JOBINDEX]) => ({ JOBID, JOBINDEX, STAT: 'PEND' }))
  assert.equal(JSON.parse(await bjobs('-o stat -json', JSON.stringify({ JOBS: 5, RECORDS }))), {
    JOBS: 5,
    RECORDS: states.map((STAT) => ({ STAT })),
  })
})

t('interactive jobs and queries about the cluster go to the scheduler', async (ctx) => {
  const cases = {
    posix: ['qsub -I -l select=1', 'pbsnodes -a', 'qstat -Q', 'qalter -N 6 5.srv', 'tracejob 5'],
    lsf: ['bsub -q short -Is bash', 'bhosts', 'bqueues -l short', 'lsid', 'bjobs -sum 5'],
  }
  for (const [flavor, lines] of Object.entries(cases)) {
    const run = await cluster(ctx, flavor as Flavor)
    for (const line of lines) assert.equal((await run(line)).real, [line])
    const other = await cluster(ctx, flavor as Flavor, {}, { scheduler: 'embedded' })
    assert.equal((await other(lines[0]!)).real, [])
  }
})

t('in a native job, the wrapper itself runs the command if gridnode cannot', async (ctx) => {
  const missing = join(ctx.tmp(), 'missing')
  const inJob = { PBS_JOBID: '5.srv' }
  const bare = await cluster(ctx, 'posix', {}, { program: missing })
  assert.equal((await bare('qsub job.sh')).real, ['qsub job.sh'])
  const run = await cluster(ctx, 'posix', {}, { program: '/bin/false', site: missing })
  assert.equal((await run('qsub job.sh', inJob)).real, ['qsub job.sh'])
  assert.equal((await run('qsub job.sh')).real, [])
  assert.equal((await run('qsub job.sh', { ...inJob, GRIDNODE_CONTRACT: 'c' })).real, [])
})

t('a job of Slurm cannot depend on one that has left and has no placeholder', async (ctx) => {
  const run = await cluster(ctx, 'slurm')
  const refused = await run('scontrol update job=5 Dependency=afterok:6')
  assert.equal([refused.code, refused.real], [1, []])
  assert.match(refused.err, 'Slurm does not have job 6')
  const line = 'scontrol update job=8 Dependency=afterok:5'
  assert.equal((await run(line)).real, [line])
})

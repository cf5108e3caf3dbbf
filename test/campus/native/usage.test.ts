// Tests that a finished job of the home's own scheduler is in the usage reports and in the console,
// and that the scheduler's ID of an array task finds that task.
// group: own-campuses

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ReportResponse } from '../../../protocol/api/report.ts'
import { openChromium } from '../../browser/rig/browser.ts'
import { hasNoFaults, openConsole } from '../../browser/rig/open-console.ts'
import { program } from '../../e2e/site.ts'
import { assert, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { hasEnded, inPlace, nativeUser, type NativeUser } from './native-site.ts'

let campus: Campus
let ada: NativeUser
let job = ''

const t = suite('campus: finished jobs of the scheduler')
t.before(async (ctx) => {
  const prices = { 'users.local_price_factor': '1.0', 'tariff.core_hour': '"3600 cr"' }
  campus = await openCampus(ctx, {
    sites: {
      slurm: {
        modules: 'none',
        slurm: { accounting: true, configuration: ['JobAcctGatherType=jobacct_gather/linux'] },
      },
    },
    set: { ...inPlace, ...prices },
  })
  ada = nativeUser(campus, 'slurm', 'slurm')
  await ada.enter('work')
  const script =
    'sleep 2; head -c 50M /dev/zero | md5sum >/dev/null; echo id $SLURM_JOB_ID; [ $SLURM_ARRAY_TASK_ID = 1 ]'
  job = await ada.run(
    `sbatch --parsable -J study -A physics  -c 2 -t 1 --mem 50 -a 1-2 --wrap '${script}'`,
  )
  assert.equal((await ada.until(job, hasEnded)).native?.id, job)
})

t("[JOB-20] logs accepts the scheduler's ID of an array task", async () => {
  const output = ada.read(`slurm-${job}_1.out`).trim()
  const id = output.slice('id '.length)
  assert.ok(id !== job)
  assert.equal(await ada.run(`gridnode logs ${id}`), output)
})

t('the usage reports have its user, project, CPU time and cost', async () => {
  const { job: id, spent, used } = await ada.status(job)
  const line = 'gridnode billing report --by user,project,site,job -f json'
  const { rows } = JSON.parse(await ada.run(line)) as ReportResponse
  assert.equal(
    rows.map(({ of, tasks, failed, amount }) => [of, tasks, failed, amount]),
    [[['ada', id, 'study', 'physics', 'slurm.example'], 2, 1, spent]],
  )
  assert.equal(rows[0]!.number, Number(job))
  // A core costs 1 cr per second.
  assert.ok(rows[0]!.coreSeconds >= 8)
  assert.equal(spent, `${rows[0]!.coreSeconds}000000`)
  assert.ok(used?.tasks === 2 && used.cpuMs > 50)
  assert.match(await ada.run('gridnode report --for here'), /^total +2 +1 +\S+ +\d+ %/m)
  assert.match(await ada.run('gridnode billing report -f apel'), /<urf:JobName>study</)
})

t('account tells a user without an allocation that credits are not limited', async () => {
  assert.match(await ada.run('gridnode account'), /^credits: no personal limit/m)
})

t('quote --all shows what sbatch would send, or why the job would stay', async () => {
  const user = nativeUser(campus, 'slurm', 'slurm')
  await user.enter('preview')
  await user.run('mkdir data; echo 1 | tee data/a data/b notes diary; echo diary >.gridnodeignore')
  const preview = (body: string) => {
    user.write('job.sh', `#!/bin/sh\n#SBATCH -t 1 --mem 50\n${body}\n`)
    return user.run('gridnode quote --all job.sh')
  }
  const plain = await preview('cat data/a')
  assert.match(plain, "with sbatch\nthe job enters this cluster's queue\nit may leave")
  assert.match(plain, "from the job's directory: data/ (1 file)\n")
  assert.match(plain, 'opens it: .gridnodeignore, data/ (1 file), job.sh, notes\n')
  assert.match(await preview('sbatch job.sh'), /^it stays at this site: line 3: .*submits jobs/m)
  assert.match(await preview('#GRID --sites home'), /^it stays at this site: it is restricted/m)
  assert.match(
    await preview('#GRID --cores 1'),
    /bypasses this cluster's queue.*\n.*copy.*\nit may leave/,
  )
  assert.equal(await user.plain('squeue -h -t all -n job.sh'), '')
})

t('the console shows the job, its output and its cost', async (ctx) => {
  const page = await (await openChromium(ctx)).newPage()
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  const user = campus.site('slurm').user('ada')
  const folder = ctx.tmp()
  copyFileSync(user.path('.config/gridnode/user.key'), join(folder, 'ada'))
  const site = { program, directory: user.path('/srv/gridnode') }
  await page.goto(await openConsole(ctx, site, folder, []))
  const open = (name: string) => page.getByRole('link', { name, exact: true }).first().click()
  const shows = (text: string) => page.getByText(text).first().waitFor()
  const cost = `${BigInt((await ada.status(job)).spent) / 1_000_000n}.00`
  await open('study')
  await shows(`job ${job} of the home's scheduler`)
  await open('Log')
  await shows(ada.read(`slurm-${job}_2.out`).trim())
  await open('Placement')
  await shows('no task has left it')
  await open('Results')
  await shows("write their files to the job's own directory")
  await open('Cost')
  await page.waitForSelector(`tr:has-text("tasks in its scheduler"):has-text("${cost}")`)
  await hasNoFaults(page)
  await open('Usage')
  await page.waitForSelector(`.stat:has-text("Spent this month"):has-text("${cost}")`)
  await page.waitForSelector(`tr:has-text("Exit code 1") .id:text-is("${job}")`)
  assert.equal(errors, [])
})

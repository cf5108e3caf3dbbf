// Tests a host whose Slurm has accounting, a submit filter and a small MaxArraySize.

import { writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import { withGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { slurmMissing, startSlurmCluster, type SlurmCluster } from '../../real/slurm-cluster.ts'
import { ended, openFederation, untilJob, whyOf } from '../federation.ts'
import { newUser, submit, type Work } from '../jobs.ts'
import type { Site } from '../site.ts'

const t = suite("requests that a site's Slurm rejects")
const filter = `
function slurm_job_submit(job, partitions, uid)
  local function reject(message)
    slurm.log_user(message)
    return slurm.ERROR
  end
  if job.time_limit < 15 then return reject("request at least 15 minutes") end
  if job.time_limit > 120 then return reject("request at most 2 hours") end
  if job.time_limit < 31 and job.array_inx then return reject("use single jobs") end
  if string.find(job.comment or "", "mallory") then return reject("sign the terms of use") end
  if (job.tres_per_node or ""):match("gpu[:=]%d") then return reject("name a GPU type") end
  return slurm.SUCCESS
end
function slurm_job_modify() return slurm.SUCCESS end
`
const options = {
  nodes: [{ name: 'n1', cpus: 16, gpus: 1, gpuModel: 'a100' }],
  accounting: true,
  configuration: [
    'AccountingStorageEnforce=associations,limits',
    'JobSubmitPlugins=lua',
    'MaxArraySize=5',
  ],
} as const
const { username } = userInfo()
let site: Site
let cluster: SlurmCluster

const manage = (...words: readonly string[]): Promise<string> =>
  cluster.command(['sacctmgr', '-i', ...words])
const start = (minutes: number, work: Partial<Work> = {}): Promise<string> =>
  submit(site, { script: '#!/bin/sh\n', walltimeSeconds: minutes * 60, ...work })
const done = async (job: string): Promise<number> => (await ended(site, job)).tasks.done
const timesRejected = (text: string): number =>
  site
    .log()
    .split('\n')
    .filter((line) => line.includes('rejected a submission') && line.includes(text)).length

async function finding(): Promise<string | undefined> {
  const { findings } = await site.client.get<HealthResponse>('/v1/health')
  return findings.find(({ check }) => check === 'submissions')?.text
}

async function expectRefusal(job: string, text: string): Promise<void> {
  await untilJob(site, job, ({ note }) => note.includes(text))
  assert.match(JSON.stringify(await whyOf(site, job)), text)
  assert.equal(timesRejected(text), 0)
}

t.before(async (ctx) => {
  const missing = slurmMissing(options)
  const packages = 'slurm-wlm munge slurmdbd mariadb-server'
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install ${packages}`)
  const directory = ctx.tmp()
  writeFileSync(join(directory, 'job_submit.lua'), filter)
  cluster = await startSlurmCluster(directory, options)
  ctx.after(() => cluster.stop())
  await manage('add', 'account', 'grid')
  const set = {
    'scheduler.conf': JSON.stringify(cluster.confPath),
    'scheduler.arguments': '["--account=grid"]',
    // A call waits for half of the window, also on a slow machine.
    'market.window': '"10s"',
  }
  const name = 's.example'
  site = (await openFederation(ctx, { sites: [{ name, scheduler: 'slurm', set }] })).site(name)
})

t('[BID-15] health reports an invalid account, and the job runs after the fix', async () => {
  const job = await start(60)
  await expectRefusal(job, 'Invalid account')
  assert.match((await finding()) ?? '', /rejected every request: .*Invalid account/)
  await manage('add', 'user', username, 'account=grid')
  const test = ['sbatch', '--test-only', '--account=grid', '--time=60', '--wrap=true']
  await eventually(() => cluster.command(test).then(() => true))
  await site.client.post('/v1/reload', {})
  assert.equal([await done(job), await finding()], [1, undefined])
})

t('[BID-15] a job that the filter rejects gets no bid, and other jobs run', async () => {
  await expectRefusal(await start(5), 'request at least 15 minutes')
  assert.equal([await done(await start(15)), await finding()], [1, undefined])
})

t('[BID-15] a site that requires a GPU type bids for a job that names one', async () => {
  const requirements = withGpuModel(undefined, 'a100')
  assert.equal(await done(await start(60, { options: { gpus: 1, requirements } })), 1)
})

t('[RUN-9] a job that only its submission shows to be invalid fails once and alone', async () => {
  const job = await start(60, { user: newUser('mallory') })
  const detail = await ended(site, job)
  assert.equal([detail.tasks.failed, timesRejected('terms of use')], [1, 1])
  assert.match(JSON.stringify(await site.client.get(`/v1/jobs/${job}/tasks`)), 'terms of use')
  assert.equal(await finding(), undefined)
})

t('an array runs without its worklife if the filter rejects the longer limit', async () => {
  assert.equal([await done(await start(120, { tasks: '1-3' })), timesRejected('2 hours')], [3, 0])
})

t('[RUN-19] arrays complete above MaxArraySize, and if the filter forbids them', async () => {
  const jobs = [await start(60, { tasks: '1-12' }), await start(20, { tasks: '1-3' })]
  assert.equal(await Promise.all(jobs.map(done)), [12, 3])
  assert.equal([timesRejected('array'), timesRejected('single jobs')], [0, 0])
})

t('[RUN-19] an array completes under both MaxArraySize and MaxSubmitJobs', async () => {
  await manage('modify', 'user', username, 'set', 'maxsubmitjobs=4')
  assert.equal(await done(await start(60, { tasks: '1-12', script: '#!/bin/sh\nsleep 1\n' })), 12)
})

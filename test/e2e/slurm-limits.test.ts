// Tests that a site runs a large array even if its Slurm allows only four queued jobs per user.

import { userInfo } from 'node:os'
import { assert, suite } from '../harness.ts'
import { slurmMissing, startSlurmCluster, type SlurmCluster } from '../real/slurm-cluster.ts'
import { ended, openFederation, type Federation } from './federation.ts'
import { submit } from './jobs.ts'

const t = suite('a site with per-user limits in Slurm')
const options = {
  // Enough CPUs for more concurrent tasks than the queue limit allows.
  nodes: [{ name: 'n1', cpus: 8 }],
  accounting: true,
  configuration: ['AccountingStorageEnforce=associations,limits'],
} as const
let federation: Federation
let cluster: SlurmCluster

t.before(async (ctx) => {
  const missing = slurmMissing(options)
  const packages = 'slurm-wlm munge slurmdbd mariadb-server'
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install ${packages}`)
  cluster = await startSlurmCluster(ctx.tmp(), options)
  ctx.after(() => cluster.stop())
  const { username } = userInfo()
  const manage = (...words: readonly string[]): Promise<string> =>
    cluster.command(['sacctmgr', '-i', ...words])
  await manage('add', 'account', 'grid')
  await manage('add', 'user', username, 'account=grid').catch(() => {})
  await manage('modify', 'user', username, 'set', 'maxsubmitjobs=4')
  federation = await openFederation(ctx, {
    sites: [
      {
        name: 's.example',
        scheduler: 'slurm',
        set: {
          'scheduler.conf': JSON.stringify(cluster.confPath),
          'scheduler.arguments': '["--account=grid"]',
        },
      },
    ],
  })
})

t("an array of 12 tasks completes although Slurm's MaxSubmitJobs allows only 4 jobs", async () => {
  const site = federation.site('s.example')
  const job = await submit(site, { tasks: '1-12', script: '#!/bin/sh\nsleep 1\n' })
  const detail = await ended(site, job)
  assert.equal([detail.state, detail.tasks.done, detail.tasks.failed], ['done', 12, 0])
  assert.ok(site.log().includes('MaxSubmitJob'), 'the limit was reached')
})

// A site of each released version buys GPU time from the current version, without knowing the GPU
// price. It pays through the core-hour rate, accuses no site, and verifies the ledgers.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { ended, jobOf, settled } from '../e2e/federation.ts'
import { assert, suite } from '../harness.ts'
import { slurmMissing, startSlurmCluster } from '../real/slurm-cluster.ts'
import { bothVerify, openPair } from './pair.ts'
import { allReleased } from './versions.ts'

const t = suite('GPU prices with released gridnode versions')

for (const version of allReleased) {
  t(`[PRICE-1] a home of version ${version.name} pays the listed price for GPUs`, async (ctx) => {
    const missing = slurmMissing()
    if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
    const cluster = await startSlurmCluster(ctx.tmp(), {
      nodes: [{ name: 'n1', cpus: 4, gpus: 2 }],
    })
    ctx.after(() => cluster.stop())
    const pair = await openPair(ctx, version, {
      earlier: ['--scheduler', 'embedded', '--cores', '1'],
      today: [
        '--scheduler',
        'slurm',
        ...[
          `scheduler.conf=${cluster.confPath}`,
          'credit.default_limit=100000 cr',
          'tariff.core_hour=3600 cr',
          'tariff.gpu_hour=7200 cr',
          'tariff.load_factor_max=1',
          'accounts.shared=true',
        ].flatMap((one) => ['--set', one]),
      ],
    })
    const { folder, earlier: home, today } = pair
    const script = join(folder, 'job.sh')
    writeFileSync(script, '#!/bin/sh\nsleep 1\n')
    const words = [
      'submit',
      '--json',
      '--walltime',
      '2m',
      '--budget',
      '50000',
      '--cores',
      '2',
      '--gpus',
      '1',
      '--sites',
      'today.example',
      script,
    ]
    const answer = await gridnodeAs(home, words, { user: 'ada', folder })
    const { job } = JSON.parse(answer.out) as { job: string }
    assert.equal((await ended(home, job)).state, 'done')
    await settled({ sites: [home, today] })
    // Each second costs one credit per core and two credits for the GPU.
    const spent = BigInt((await jobOf(home, job)).spent)
    assert.ok(spent >= 4_000_000n && spent % 2_000_000n === 0n, String(spent))
    const invoice = async (format: string): Promise<string> =>
      (
        await gridnodeAs(today, ['billing', 'invoice', home.name, '-f', format], {
          user: 'ada',
          folder,
        })
      ).out
    assert.match(await invoice('csv'), new RegExp(`"${job}",.*,1,[0-9.]+,0,3600,0,7200,1,0\r`))
    assert.match(await invoice('apel'), '"GPUs">1<')
    await bothVerify(pair)
  })
}

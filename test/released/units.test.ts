// A site of each released version buys a whole node from the current version, without knowing
// units of allocation. It pays through the core-hour rate, and both verify the ledgers.

import { gridnodeAs } from '../e2e/command.ts'
import { ended, jobOf, settled } from '../e2e/federation.ts'
import { assert, suite } from '../harness.ts'
import { openCluster } from '../real/slurm-rig.ts'
import { bothVerify, openPair } from './pair.ts'
import { allReleased } from './versions.ts'

const t = suite('whole nodes with released gridnode versions')

for (const version of allReleased) {
  t(`[UNIT-4] a home of version ${version.name} pays for the whole node`, async (ctx) => {
    const cluster = await openCluster(ctx, {
      configuration: ['SelectType=select/linear', 'SelectTypeParameters=CR_Memory'],
    })
    const settings = [
      `scheduler.conf=${cluster.confPath}`,
      'credit.default_limit=100000 cr',
      'tariff.core_hour=3600 cr',
      'tariff.load_factor_max=1',
      'accounts.shared=true',
    ]
    const pair = await openPair(ctx, version, {
      earlier: ['--scheduler', 'embedded', '--cores', '1'],
      today: ['--scheduler', 'slurm', ...settings.flatMap((one) => ['--set', one])],
    })
    const { folder, earlier: home, today } = pair
    const options = '--walltime 100s --budget 400 --memory 64MiB --sites today.example'.split(' ')
    const words = ['submit', '--json', ...options, '--', 'sleep', '1']
    const { out } = await gridnodeAs(home, words, { user: 'ada', folder })
    const { job } = JSON.parse(out) as { job: string }
    assert.equal((await ended(home, job)).state, 'done')
    await settled({ sites: [home, today] })
    const spent = BigInt((await jobOf(home, job)).spent)
    assert.ok(spent >= 4_000_000n && spent % 4_000_000n === 0n, String(spent))
    await bothVerify(pair)
  })
}

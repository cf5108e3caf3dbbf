// A site of each released version buys GPU time and a whole node from the current version. Versions
// without GPU prices or units of allocation pay through the core-hour rate.
// group: all-releases

import { gridnodeAs } from '../e2e/command.ts'
import type { Site } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import type { SlurmClusterOptions } from '../real/slurm-cluster.ts'
import { openCluster } from '../real/slurm-rig.ts'
import { allReleases, settings, type Case } from './all-releases.ts'
import { costOf } from './pair.ts'
import { allReleased } from './versions.ts'

const t = suite('prices of Slurm sites with released gridnode versions')

async function addHost(name: string, options: SlurmClusterOptions): Promise<Site> {
  const { ctx, add } = await allReleases()
  const { confPath } = await openCluster(ctx, { clusterName: name, ...options })
  const set = [`scheduler.conf=${confPath}`, 'tariff.gpu_hour=7200 cr', 'accounts.shared=true']
  return await add(name, ['--scheduler', 'slurm', ...settings(...set)])
}

async function buy(one: Case, host: Site, options: string) {
  const words = `submit --json --memory 64MiB --sites ${host.name} ${options} -- sleep 1`
  const { code, out, err } = await gridnodeAs(one.earlier, words.split(' '), one)
  assert.equal(code, 0, err)
  const { job } = JSON.parse(out) as { job: string }
  return { job, spent: await costOf(one.earlier, host, job) }
}

t('[PRICE-1] a home of each version pays the listed price for GPUs', async () => {
  const { withEach } = await allReleases()
  const host = await addHost('gpus', { nodes: [{ name: 'n1', cpus: 4, gpus: 2 }] })
  for (const version of allReleased) {
    await withEach([version], async (one) => {
      const { job, spent } = await buy(one, host, '--walltime 2m --budget 50000 --cores 2 --gpus 1')
      // Each second costs one credit per core and two credits for the GPU.
      assert.ok(spent >= 4_000_000n && spent % 2_000_000n === 0n, String(spent))
      const invoice = async (format: string): Promise<string> =>
        (await gridnodeAs(host, ['billing', 'invoice', one.earlier.name, '-f', format], one)).out
      assert.match(await invoice('csv'), new RegExp(`"${job}",.*,1,[0-9.]+,0,3600,0,7200,1,0\r`))
      assert.match(await invoice('apel'), '"GPUs">1<')
    })
  }
})

t('[UNIT-4] a home of each version pays for the whole node', async () => {
  const { withEach } = await allReleases()
  const host = await addHost('nodes', {
    configuration: ['SelectType=select/linear', 'SelectTypeParameters=CR_Memory'],
  })
  for (const version of allReleased) {
    await withEach([version], async (one) => {
      const { spent } = await buy(one, host, '--walltime 100s --budget 400')
      assert.ok(spent >= 4_000_000n && spent % 4_000_000n === 0n, String(spent))
    })
  }
})

t('every version verifies the ledgers', async () => (await allReleases()).verify())

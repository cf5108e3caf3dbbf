// Tests that errors in the data settings are reported, and that a cache larger than its disk is not
// offered.

import type { Config } from '../../../node/config/config.ts'
import { openDataObserver } from '../../../node/host/data/data-capacity.ts'
import { canMountSystem } from '../../../node/host/system/entry-program.ts'
import type { Driver } from '../../../node/scheduler/driver.ts'
import { assert, suite } from '../../harness.ts'

const site = { staging: { jobsDirectory: 'jobs' }, accounts: { map: [] } }
const t = suite("host's data settings")

t(
  'reports a missing data set path, an unknown home site and a cache larger than its disk',
  async (ctx) => {
    const datasets = new Map([
      ['genomes', { path: ctx.tmp(), homes: ['a.example', 'b.exmaple'] }],
      ['proteins', { path: '/nonexistent/proteins', homes: [] }],
    ])
    const config = { ...site, data: { images: 'none', datasets } } as unknown as Config
    const driver = { kind: 'embedded', abilities: { seenAt: true } } as Driver
    const observer = openDataObserver({ config }, driver, (site) => site === 'a.example')
    const capacity = await observer.capacity({ bytesMax: 2 ** 40, diskBytes: 2 ** 30 })
    assert.equal([capacity.cacheBytesMax, capacity.missingDatasets], [2 ** 30, ['proteins']])
    assert.equal(capacity.problems, [
      'data set proteins is not offered: /nonexistent/proteins does not exist',
      'dataset.genomes.homes names b.exmaple, which is not a member',
      'data.cache_max exceeds its file system of 1 GiB',
    ])
  },
)

t(
  '[IMAGE-6] a Kubernetes site advertises image pulling, and only the data sets that are on its volume',
  async (ctx) => {
    const [volume, elsewhere] = [ctx.tmp(), ctx.tmp()]
    const datasets = new Map([
      ['genomes', { path: volume, homes: [] }],
      ['proteins', { path: elsewhere, homes: [] }],
    ])
    const config = { ...site, data: { images: 'auto', datasets } } as unknown as Config
    const driver = { kind: 'kubernetes', abilities: { seenAt: true } } as Driver
    const observer = openDataObserver({ config }, driver, () => true, volume)
    const { images, pullsImages, programs, missingDatasets } = await observer.capacity({
      bytesMax: 2 ** 30,
      diskBytes: 0,
    })
    assert.equal([images, pullsImages, programs, missingDatasets], ['gpu', true, [], ['proteins']])
  },
)

t('[SYSTEM-8] a site that refuses images also refuses the system of a home', async (ctx) => {
  const driver = { kind: 'slurm', abilities: {} } as Driver
  const accepts = (images: string) =>
    canMountSystem({ ...site, data: { images, datasets: new Map() } } as unknown as Config, driver)
  if (!(await accepts('auto'))) ctx.skip('this machine restricts user namespaces')
  assert.equal(await accepts('none'), false)
})

t(
  '[MISS-6] a cluster records its tasks although its daemon cannot unpack software',
  async (ctx) => {
    const config = { ...site, data: { images: 'none', datasets: new Map() } } as unknown as Config
    const driver = { kind: 'slurm', abilities: { seenAt: true } } as Driver
    const path = process.env['PATH']
    const capacity = () =>
      openDataObserver({ config }, driver, () => true).capacity({ bytesMax: 0, diskBytes: 0 })
    // This builds the recorder.
    await capacity()
    ctx.after(() => void (process.env['PATH'] = path))
    process.env['PATH'] = ctx.tmp()
    const { hasRoots, recordsLookups } = await capacity()
    assert.equal([hasRoots, recordsLookups], [undefined, true])
  },
)

// Tests job steps in forwarded jobs between Slurm clusters of which one runs a released version.

import { realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { suite } from '../../harness.ts'
import { readableTree } from '../../readable-tree.ts'
import { named, programOf } from '../../released/versions.ts'
import { openCampus, type Campus, type CampusSite } from '../campus.ts'
import { assertSelfTested, setUpOverflow, type OverflowSite } from './overflow-site.ts'
import { assertSteps, homeFrom } from './slurm-host.ts'

let campus: Campus
let overflow: OverflowSite
const t = suite('campus: steps at a Slurm cluster of another version')
t.before(async (ctx) => {
  const mounts: Record<string, string> = {}
  const running = (name: string) => {
    const release = dirname(dirname(programOf(ctx, named(name))))
    mounts[`/opt/${name}/gridnode`] = readableTree(ctx, release)
    // The release's relative link to the checkout's packages leads here.
    mounts['/node_modules'] = readableTree(ctx, realpathSync(join(release, 'node_modules')))
    const link = `ln -sf /opt/${name}/gridnode/cli/gridnode /usr/local/bin/`
    return { prepare: (site: CampusSite) => site.user('root').run(link) }
  }
  const sites = {
    north: { ...homeFrom(7_001), slurmPrefix: '/usr' },
    south: { ...homeFrom(8_001), ...running('5') },
    slurm: running('4'),
  }
  campus = await openCampus(ctx, { sites, mounts, inPlace: true })
  await setUpOverflow(campus.site('south'))
  overflow = await setUpOverflow(campus.site('north'))
})

t("[PROXY-11] the self-test passes with the system's Slurm and older hosts", async () => {
  await assertSelfTested(campus.site('north'), overflow)
})

/** Version 0.4.0 has no recorder. */
const unrecorded =
  'gridnode: job ID: slurm.example did not record whether it needed a file that was not sent\n'

for (const [name, home, host] of [
  ['a host of 0.5.0', 'north', 'south'],
  ['a host of 0.4.0', 'north', 'slurm'],
  ['a home of 0.5.0', 'south', 'north'],
] as const) {
  t(`[VAR-10] steps run with ${name}`, async () => {
    await assertSteps(
      {
        home: campus.site(home),
        host: campus.site(host),
        way: 'overflow',
        cwd: host,
      },
      host === 'slurm' ? unrecorded : '',
    )
  })
}

// Tests that a guest job overtakes later local jobs in a real Slurm and a real Grid Engine.
// group: native-clusters

import { assert, eventually, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { clustersCampus } from '../native/campuses.ts'
import { setTemporarily } from '../shared.ts'
import { fill, free, untilJobs } from './full-clusters.ts'

const t = suite('campus: rank of guest jobs')
let campus: Campus
let owner: string

t.before(async (ctx) => {
  const shared = await clustersCampus()
  campus = shared
  owner = shared.newUser(ctx)
  for (const site of campus.sites) {
    await setTemporarily(ctx, site, { 'guests.yield_for': '"5s"' })
    ctx.after(() => free(site))
    await fill(site)
  }
})

const submit = 'gridnode submit -q --place remote -t 10m -m 64MiB -- true'

t('[GUEST-5] the job account resets the nice value in Slurm', async () => {
  const host = campus.site('slurm')
  await campus.site('sge').user(owner).run(submit)
  const [guest] = await untilJobs(host, 1)
  const bob = host.user('bob')
  const local = await bob.run('sbatch --parsable --wrap true')
  await eventually(async () => /^0\s/.test(await bob.run(`squeue -h -j ${guest} -O nice`)))
  assert.equal(await bob.run('squeue -h -t PD -S -p -o %i'), `${guest}\n${local}`)
})

t(
  '[GUEST-5] an operator resets the priority in Grid Engine, and the job gets a reservation',
  async () => {
    const host = campus.site('sge')
    const root = host.user('root')
    await root.run('qconf -ao gridnode')
    await campus.site('slurm').user(owner).run(submit)
    const [guest] = await untilJobs(host, 1)
    await eventually(async () => !/^priority: +-100/m.test(await root.run(`qstat -j ${guest}`)))
    assert.match(await root.run(`qstat -j ${guest}`), /^reserve: +y/m)
  },
)

t('[GUEST-5] health reports a priority that the daemon may not raise', async () => {
  const root = campus.site('sge').user('root')
  await root.run('qconf -do gridnode')
  await campus.site('slurm').user(owner).run(submit)
  await eventually(async () =>
    /cannot\s+raise\s+the\s+priority/.test(
      (await campus.site('sge').user('gridnode').attempt('gridnode health')).out,
    ),
  )
})

// Tests that a guest job overtakes later local jobs in a real Slurm and a real Grid Engine.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { fill, untilJobs } from './full-clusters.ts'

const t = suite('campus: rank of guest jobs')
let campus: Campus

t.before(async (ctx) => {
  campus = await openCampus(ctx, {
    sites: { slurm: { slurm: { configuration: ['PriorityType=priority/basic'] } }, sge: {} },
    set: { 'guests.yield_for': '"5s"' },
  })
  for (const site of campus.sites) await fill(site)
})

const submit = 'gridnode submit -q --place remote -t 10m -m 64MiB -- true'

t('[GUEST-5] the job account resets the nice value in Slurm', async () => {
  const host = campus.site('slurm')
  await campus.site('sge').user('ada').run(submit)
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
    await campus.site('slurm').user('ada').run(submit)
    const [guest] = await untilJobs(host, 1)
    await eventually(async () => !/^priority: +-100/m.test(await root.run(`qstat -j ${guest}`)))
    assert.match(await root.run(`qstat -j ${guest}`), /^reserve: +y/m)
  },
)

t('[GUEST-5] health reports a priority that the daemon may not raise', async () => {
  const root = campus.site('sge').user('root')
  await root.run('qconf -do gridnode')
  await campus.site('slurm').user('ada').run(submit)
  await eventually(async () =>
    /cannot\s+raise\s+the\s+priority/.test(
      (await campus.site('sge').user('gridnode').attempt('gridnode health')).out,
    ),
  )
})

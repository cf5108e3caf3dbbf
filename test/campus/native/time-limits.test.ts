// Tests a job without a time limit while the only other site allows less than gridnode's default.
// group: native-slurm

import { assert, eventually, suite } from '../../harness.ts'
import { fill, free } from '../placement/full-clusters.ts'
import { setTemporarily } from '../shared.ts'
import { slurmCampus } from './campuses.ts'
import { hasEnded, workAt } from './native-site.ts'

const t = suite('campus: time limits of native jobs')

t("[NATIVE-17] a job without -t shows its partition's limit, or leaves with it", async (ctx) => {
  const campus = await slurmCampus()
  const home = campus.site('slurm')
  const setDefault = (time: string) =>
    home.user('root').run(`scontrol update PartitionName=main DefaultTime=${time}`)
  await setTemporarily(ctx, campus.site('embedded'), { 'scheduler.walltime_max': '"20m"' })
  await eventually(() => home.user('bob').run("gridnode sites embedded.example | grep ' 20m'"))
  ctx.after(() => home.user('root').run('scontrol reconfigure'))
  ctx.after(() => free(home))
  await fill(home)
  const user = await workAt({ campus, owner: campus.newUser(ctx) }, 'slurm', 'work')
  await setDefault('3:00:00')
  const long = await user.run('sbatch --parsable --wrap true')
  await setDefault('10')
  const short = await user.run('sbatch --parsable --wrap true')

  const { native } = await user.until(long, (job) =>
    job.native?.staysBecause?.startsWith('its time limit'),
  )
  assert.equal(
    native!.staysBecause,
    'its time limit is 3h, but embedded.example allows only 20m; request at most that with -t',
  )
  assert.equal((await user.until(short, hasEnded)).sites, ['embedded.example'])
  await user.plain(`scancel ${long}`)
})

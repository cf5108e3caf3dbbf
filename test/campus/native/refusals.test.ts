// Tests that jobs end as under plain Slurm while the only other site refuses to start them.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { setUpOverflow, slurmDirectory } from '../overflow/overflow-site.ts'
import { fill, free } from '../placement/full-clusters.ts'
import type { SiteOptions } from '../site.ts'
import { hasEnded, inPlace, nativeUser, type NativeUser } from './native-site.ts'

let campus: Campus
let ada: NativeUser
const t = suite('campus: refusals')

t.before(async (ctx) => {
  // Slurm delays a requeued job until its credential has expired.
  const configuration = [`AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=10`]
  // The host passes its own check, but cannot unpack the environment that the jobs bring.
  const embedded: SiteOptions = {
    prepare: (site) =>
      site
        .user('root')
        .write('/usr/bin/tar', '#!/bin/sh\necho tar is broken >&2; [ "$1" = --version ]\n'),
  }
  const slurm = { slurm: { configuration } }
  campus = await openCampus(ctx, { sites: { slurm, embedded }, set: inPlace })
  ada = nativeUser(campus, 'slurm', 'slurm')
  await ada.plain('mkdir results; python3 -m venv --without-pip env')
})

const script = `#!/bin/bash
#SBATCH -t 2 --mem 100
. ~/env/bin/activate
echo "$1$SLURM_ARRAY_TASK_ID" >>log
hostname >~/results/host
exit $2
`

/** Submits a single job, an array and their dependents to a full cluster, and returns the first two. */
async function submitAll(directory: string, submit: (args: string) => Promise<string>) {
  await ada.enter(directory)
  ada.write('job.sh', script)
  await fill(campus.site('slurm'))
  const [single, array] = [await submit('job.sh single 3'), await submit('-a 1-3 job.sh task 0')]
  await submit(`-d afternotok:${single} job.sh notok 0`)
  await submit(`-d afterok:${array} job.sh ok 0`)
  return { single, array }
}

async function requireOneRunEach(): Promise<void> {
  await eventually(async () => /^notok$/m.test(ada.read('log')) && /^ok$/m.test(ada.read('log')))
  assert.equal(await ada.plain('sort log | xargs'), 'notok ok single task1 task2 task3')
  assert.match(await ada.plain('cat ~/results/host'), /^n[12]$/)
}

const exitOf = (job: string) =>
  ada.plain(`scontrol show job ${job} | grep -oP '\\b(JobState|ExitCode)=\\K\\S+' | xargs`)

async function untilRefused(job: string): Promise<void> {
  const { givenBack } = await ada.until(job, (detail) => detail.givenBack)
  assert.match(givenBack![0]!.words, 'tar is broken')
}

t('[TRANCHE-10] jobs keep their place in the scheduler, and run there', async () => {
  const { single, array } = await submitAll('native', (args) =>
    ada.run(`sbatch --parsable ${args}`),
  )
  for (const job of [single, array]) await untilRefused(job)
  assert.equal(await ada.plain(`squeue -h -j ${single},${array} -o %r | grep -c Held || :`), '0')
  assert.match(await ada.run(`gridnode status ${single}`), 'embedded.example could not run it')
  await free(campus.site('slurm'))
  await requireOneRunEach()
  assert.equal(await exitOf(single), 'FAILED 3:0')
  assert.equal((await ada.until(array, hasEnded)).state, 'done')
})

t('[TRANCHE-10] jobs of a home that runs them in copies run there', async () => {
  const site = campus.site('slurm')
  await site
    .user('gridnode')
    .run("sed -i 's/^in_place = true/in_place = false/' /srv/gridnode/gridnode.toml")
  await site.restart()
  const submit = (args: string) => ada.run(`sbatch --parsable ${args}`)
  const { single, array } = await submitAll('copies', submit)
  for (const job of [single, array]) await untilRefused(job)
  await free(campus.site('slurm'))
  await requireOneRunEach()
  const { native, taskRows } = await ada.until(single, hasEnded)
  assert.equal([native, taskRows[0]?.exitCode], [undefined, 3])
})

t('[TRANCHE-10] forwarded jobs return to their own partition, and run there', async () => {
  await setUpOverflow(campus.site('slurm'))
  const submit = (args: string) => ada.plain(`/usr/bin/sbatch --parsable -p main,grid ${args}`)
  const { single, array } = await submitAll('forwarded', submit)
  const places = () => ada.plain(`squeue -h -r -j ${single},${array} -o '%T %P %k'`)
  await eventually(async () => {
    assert.match(
      await places(),
      /^(PENDING (grid,main|main,grid) .*returned: .*did not start the task.*\n?){4}$/,
    )
    return true
  })
  await free(campus.site('slurm'))
  await requireOneRunEach()
  assert.equal(await exitOf(single), 'FAILED 3:0')
})

// Tests that jobs run at a home whose submit filter forbids users to modify them.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { fill, free } from '../placement/full-clusters.ts'
import { inPlace, nativeUser } from './native-site.ts'

let campus: Campus
const t = suite('campus: submit filters')

const submitFilter = `function slurm_job_submit() return slurm.SUCCESS end
function slurm_job_modify(change, job, partitions, uid)
  local isHold = change.begin_time == 0 and change.dependency == nil
  local isRefused = job.name ~= "holdable" or not isHold
  if uid == 0 or not isRefused then return slurm.SUCCESS end
  slurm.log_user("jobs cannot be modified")
  return slurm.ERROR
end
`

t.before(async (ctx) => {
  const sites = { slurm: { slurm: { submitFilter } }, embedded: {} }
  campus = await openCampus(ctx, { sites, set: inPlace })
})

for (const name of ['fixed', 'holdable']) {
  t(`[NATIVE-4] jobs that their owner may not modify stay, with the reason: ${name}`, async () => {
    const ada = nativeUser(campus, 'slurm', 'slurm')
    await ada.enter(name)
    ada.write(
      'job.sh',
      '#!/bin/sh\n#SBATCH -t 2 --mem 100\necho "$1$SLURM_ARRAY_TASK_ID $GRIDNODE_SITE" >>log\n',
    )
    await fill(campus.site('slurm'))
    const submit = (words: string) => ada.run(`sbatch --parsable -J ${name} ${words}`)
    const jobs = [
      await submit('job.sh single'),
      await submit('-a 1-2 job.sh task'),
      await submit('-a 3-5%2 job.sh task'),
    ]
    await submit(`-d afterok:${jobs.join(':')} job.sh last`)
    for (const job of jobs) {
      const { native } = await ada.until(job, (one) => one.native?.staysBecause)
      // Slurm drops the filter's message for the tasks of an array.
      const cause = job === jobs[0] ? '.*cannot be modified' : ''
      assert.match(native!.staysBecause!, new RegExp(`does not let its owner modify it: ${cause}`))
    }
    await free(campus.site('slurm'))
    await eventually(async () => (await ada.plain('squeue -h --me')) === '')
    assert.equal(await ada.plain('sort log | xargs'), 'last single task1 task2 task3 task4 task5')
    assert.equal((await ada.attempt(`gridnode status ${jobs[0]}`)).err, '')
  })
}

t('[STAY-7] a job of `submit` that cannot be held shows why it stays', async () => {
  const [home, host] = [campus.site('slurm'), campus.site('embedded').user('gridnode')]
  const ada = nativeUser(campus, 'slurm', 'slurm')
  await ada.enter('submit')
  await fill(home)
  await host.run('gridnode admin drain')
  const job = await ada.plain('gridnode submit -q -t 2m -m 64MiB -- true')
  await ada.until(job, ({ tasks }) => tasks.queued === 1)
  await host.run('gridnode admin undrain')
  const { note } = await ada.until(job, (one) => one.note.includes('cannot move'))
  assert.match(note, /slurm.example cannot hold it .*cannot be modified/)
  assert.match(
    await home.user('gridnode').run('gridnode admin stays'),
    'let the submit filter accept',
  )
  await free(home)
  await ada.until(job, ({ state }) => state === 'done')
})

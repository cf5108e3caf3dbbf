// Tests that jobs run at a home whose submit filter forbids users to modify them.
// group: native-slurm

import { assert, suite } from '../../harness.ts'
import { fill, free } from '../placement/full-clusters.ts'
import { atFullSlurm, frozenFile, slurmCampus } from './campuses.ts'
import { workAt } from './native-site.ts'

const t = suite('campus: submit filters')

for (const name of ['fixed', 'holdable']) {
  atFullSlurm(
    t,
    `[NATIVE-4] jobs that their owner may not modify stay, with the reason: ${name}`,
    async ({ ctx, campus, empty }) => {
      const user = await workAt({ campus, owner: campus.newUser(ctx) }, 'slurm', name)
      user.write(
        'job.sh',
        '#!/bin/sh\n#SBATCH -t 2 --mem 100\necho "$1$SLURM_ARRAY_TASK_ID $GRIDNODE_SITE" >>log\n',
      )
      const submit = (words: string) => user.run(`sbatch --parsable -J ${name} ${words}`)
      const jobs = [
        await submit('job.sh single'),
        await submit('-a 1-2 job.sh task'),
        await submit('-a 3-5%2 job.sh task'),
      ]
      await submit(`-d afterok:${jobs.join(':')} job.sh last`)
      for (const job of jobs) {
        const { native } = await user.until(job, (one) => one.native?.staysBecause)
        // Slurm drops the filter's message for the tasks of an array.
        const cause = job === jobs[0] ? '.*cannot be modified' : ''
        assert.match(
          native!.staysBecause!,
          new RegExp(`does not let its owner modify it: ${cause}`),
        )
      }
      await empty()
      await user.waitFor('[ -z "$(squeue -h --me)" ]')
      assert.equal(
        await user.plain('sort log | xargs'),
        'last single task1 task2 task3 task4 task5',
      )
      assert.equal((await user.attempt(`gridnode status ${jobs[0]}`)).err, '')
    },
  )
}

t('[STAY-7] a job of `submit` that cannot be held shows why it stays', async (ctx) => {
  const campus = await slurmCampus()
  const [home, host] = [campus.site('slurm'), campus.site('embedded').user('gridnode')]
  const user = await workAt({ campus, owner: campus.newUser(ctx) }, 'slurm', 'submit')
  home.user('root').write(frozenFile, '')
  ctx.after(() => home.user('root').run(`rm ${frozenFile}; scancel -u bob`))
  await fill(home)
  await host.run('gridnode admin drain')
  const job = await user.plain('gridnode submit -q -t 2m -m 64MiB -- true')
  await user.until(job, ({ tasks }) => tasks.queued === 1)
  await host.run('gridnode admin undrain')
  const { note } = await user.until(job, (one) => one.note.includes('cannot move'))
  assert.match(note, /slurm.example cannot hold it .*cannot be modified/)
  assert.match(
    await home.user('gridnode').run('gridnode admin stays'),
    'let the submit filter accept',
  )
  await free(home)
  await user.until(job, ({ state }) => state === 'done')
})

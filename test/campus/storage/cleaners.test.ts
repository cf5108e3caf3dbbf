// Tests a scratch cleaner at a host with real Slurm and job accounts, before and during a run.
// group: own-campuses

import { assert, suite } from '../../harness.ts'
import { storageCampus } from '../files/campuses.ts'
import { shellWait } from '../native/batches.ts'

const t = suite('campus: scratch cleaners')

t(
  '[STAGE-12] a job whose inputs a cleaner removes runs again, and its originals remain',
  async (ctx) => {
    const campus = await storageCampus()
    const [home, host] = [campus.site('embedded'), campus.site('slurm')]
    const [user, root] = [home.user(campus.newUser(ctx)), host.user('root')]
    const script = 'touch started; until [ -e go ]; do sleep 0.2; done; cat raw/* >all; rm go spent'
    const printed = (command: string) => root.run(shellWait(`${command} | grep -q .`))
    const started = 'find /shared/gridnode -name started'
    const proceed = `${started} -printf '%h\\n' | while read -r at; do rm $at/started; touch $at/go; done`
    user.write('work/job.sh', `#!/bin/sh\n#SBATCH -t 10\n${script}\n`)
    await user.run(
      "mkdir raw; echo A >raw/a; echo B >raw/b; touch spent; touch -d '90 days ago' raw/a",
      { cwd: 'work' },
    )
    const finished = user.run('sbatch -W job.sh', { cwd: 'work', compat: 'slurm', host })
    await printed(started)
    await root.run('find /shared/gridnode -type f -mtime +30 -delete')
    ctx.after(() => root.attempt('mv /usr/bin/sbatch.real /usr/bin/sbatch'))
    // The second attempt waits in Slurm, where it loses a file that is not old.
    await root.run(`mv /usr/bin/sbatch /usr/bin/sbatch.real
printf '#!/bin/sh\\nexec /usr/bin/sbatch.real --begin=now+1hour "$@"\\n' >/usr/bin/sbatch
chmod 755 /usr/bin/sbatch; ${proceed}`)
    await printed('squeue -h -t PD')
    await root.run(`mv /usr/bin/sbatch.real /usr/bin/sbatch; find /shared/gridnode -path '*/raw/b' -delete
scontrol update JobId=$(squeue -h -t PD -o %F) StartTime=now`)
    await printed(started)
    await root.run(proceed)
    await finished
    assert.equal(await user.run('cat all raw/*', { cwd: 'work' }), 'A\nB\nA\nB\n')
    assert.equal(user.exists('work/spent'), false)
    assert.match(host.log(), /removed input files of the task[^]*before the task started/)
  },
)

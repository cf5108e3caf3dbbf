// Tests GPUs of real schedulers: offers include their number, usage and models, and jobs are
// matched to them.
// group: campus-jobs

import { assert, eventually, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import { jobsCampus } from './groups.ts'
import { endWork, type SharedCampus } from './shared.ts'

const t = suite('campus: GPUs')
const together = overlapping(t, 2)
let campus: SharedCampus
let login: string

t.before(async (ctx) => {
  campus = await jobsCampus()
  login = campus.newUser(ctx)
  ctx.after(() => endWork(campus.site('sge'), 'bob'))
})

together('a job runs on the requested GPU model at a Slurm site that has several', async () => {
  const user = campus.site('sge').user(login)
  await eventually(async () =>
    /GPUs +3 free of 3: a100, v100\n/.test(await user.run('gridnode sites slurm.example')),
  )
  user.write('work/job.sh', '#!/bin/sh\nhostname\n')
  for (const [model, node] of [
    ['V100', 'n2'],
    ['a100', 'n1'],
  ]) {
    await user.run(`sbatch -W -t 1 -o ${model} --gres=gpu:${model}:1 job.sh`, {
      cwd: 'work',
      compat: 'slurm',
    })
    assert.equal(user.read(`work/${model}`), `${node}\n`)
  }
})

together(
  'Grid Engine offers the GPUs that local users leave idle, and runs a job on them',
  async () => {
    await campus.site('sge').user('bob').run('qsub -cwd -pe smp 2 -l gpu=1 -b y sleep 3000')
    const user = campus.site('slurm').user(login)
    await eventually(
      async () => {
        const offer = await user.run('gridnode sites sge.example')
        const isShown = /GPUs +2 free of 4\n/.test(offer)
        assert.ok(
          isShown,
          isShown ? '' : offer + (await campus.site('sge').user('bob').run('qstat -f')),
        )
        return true
      },
      { what: 'two GPUs are in use', timeoutSeconds: 240 },
    )
    await user.run('gridnode submit --wait --sites sge.example --gpus 1 -t 1m -- true')
  },
)

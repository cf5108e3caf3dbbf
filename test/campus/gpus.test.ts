// Tests GPUs of real schedulers: offers include their number, usage and models, and jobs are
// matched to them.

import { assert, eventually, suite } from '../harness.ts'
import { openCampus, type Campus } from './campus.ts'

const t = suite('campus: GPUs')
let campus: Campus

t.before(async (ctx) => {
  campus = await openCampus(ctx, {
    sites: {
      slurm: {
        slurm: {
          nodes: [
            { name: 'n1', cpus: 4, gpus: 2, gpuModel: 'a100' },
            { name: 'n2', cpus: 4, gpus: 1, gpuModel: 'v100' },
          ],
        },
      },
      sge: { gridEngine: { complexes: ['gpu gpu INT <= YES YES 0 0'], complexValues: 'gpu=4' } },
    },
  })
})

t('a job runs on the requested GPU model at a Slurm site that has several', async () => {
  const ada = campus.site('sge').user('ada')
  assert.match(await ada.run('gridnode sites slurm.example'), /GPUs +3 free of 3: a100, v100\n/)
  ada.write('work/job.sh', '#!/bin/sh\nhostname\n')
  for (const [model, node] of [
    ['V100', 'n2'],
    ['a100', 'n1'],
  ]) {
    await ada.run(`sbatch -W -t 1 -o ${model} --gres=gpu:${model}:1 job.sh`, {
      cwd: 'work',
      compat: 'slurm',
    })
    assert.equal(ada.read(`work/${model}`), `${node}\n`)
  }
})

t('Grid Engine offers the GPUs that local users leave idle, and runs a job on them', async () => {
  await campus.site('sge').user('bob').run('qsub -cwd -pe smp 2 -l gpu=1 -b y sleep 3000')
  const ada = campus.site('slurm').user('ada')
  await eventually(
    async () => {
      const offer = await ada.run('gridnode sites sge.example')
      const isShown = /GPUs +2 free of 4\n/.test(offer)
      assert.ok(
        isShown,
        isShown ? '' : offer + (await campus.site('sge').user('bob').run('qstat -f')),
      )
      return true
    },
    { what: 'two GPUs are in use', timeoutSeconds: 240 },
  )
  await ada.run('gridnode submit --wait --sites sge.example --gpus 1 -t 1m -- true')
})

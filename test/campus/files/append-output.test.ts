// Tests appending to output files. The real Slurm and Grid Engine provide the expected content, and
// the batch commands must produce the same for a job that runs at the other site.
// group: job-files

import { assert, suite } from '../../harness.ts'
import { filesCampus } from './campuses.ts'

const t = suite('campus: appending to output files')

t('a job that appends to its output file preserves the output of earlier runs', async (ctx) => {
  const campus = await filesCampus()
  const owner = campus.newUser(ctx)
  const [slurm, sge] = [campus.site('slurm'), campus.site('sge')]
  const logs = await Promise.all(
    [
      { home: slurm, host: sge, compat: 'slurm', submit: 'sbatch -Q -W -t 1 --open-mode=append' },
      {
        home: sge,
        host: slurm,
        compat: 'grid_engine',
        submit: 'qsub >/dev/null -sync y -cwd -j y',
      },
    ].flatMap(({ home, submit, ...federated }) =>
      [{}, federated].map((options, at) => {
        const user = home.user(owner)
        user.write(`run${at}/job.sh`, '#!/bin/sh\n#$ -S /bin/sh\necho later\n')
        return user.run(`echo earlier >run.log && ${submit} -o run.log job.sh && cat run.log`, {
          cwd: `run${at}`,
          ...options,
        })
      }),
    ),
  )
  assert.equal(
    logs,
    logs.map(() => 'earlier\nlater\n'),
  )
})

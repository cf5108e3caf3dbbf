// Tests an array of short tasks that leaves a full Slurm home.
// group: native-slurm

import type { DaemonInfo } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { atFullSlurm } from './campuses.ts'
import { isSettled, workAt } from './native-site.ts'

const t = suite('campus: blocks of native tasks')

atFullSlurm(t, '[NATIVE-19] short tasks leave in blocks, and each runs once', async (home) => {
  const { client } = home.campus.site('slurm')
  const blocksSoFar = async () =>
    (await client.get<DaemonInfo>('/v1/info')).counters['native_blocks'] ?? 0
  const before = await blocksSoFar()
  const user = await workAt(home, 'slurm', 'blocks')
  user.write(
    'job.sh',
    '#!/bin/sh\n#SBATCH -t 2 --mem 64M\necho "$SLURM_ARRAY_TASK_ID $GRIDNODE_SITE"\n',
  )
  const job = await user.run('sbatch --parsable -a 1-40 job.sh')
  await user.plain(`scancel ${job}_20; scontrol uhold ${job}_21`)
  await user.plain(`sbatch -d afterany:${job} -o all --wrap 'cat slurm-${job}_*.out'`)
  await user.until(job, ({ tasks }) => tasks.done === 38)
  assert.equal(await user.plain(`squeue -h -j ${job}_21 -o %r`), 'JobHeldUser')
  await user.plain(`scontrol release ${job}_21`)
  const { tasks } = await user.until(job, isSettled)
  assert.equal([tasks.done, tasks.cancelled], [39, 1])
  assert.ok((await blocksSoFar()) > before)
  await home.empty()
  await eventually(async () => (await user.plain('squeue -h --me')) === '')
  const expected = Array.from({ length: 40 }, (_, at) => `${at + 1} embedded.example`)
  assert.equal(await user.plain('sort -n all'), expected.toSpliced(19, 1).join('\n'))
})

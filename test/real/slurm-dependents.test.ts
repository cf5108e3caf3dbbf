// Tests the dependents of a job that has left against a real Slurm.

import { userInfo } from 'node:os'
import { nativeSchedulerOf } from '../../node/home/native/watch-native.ts'
import { slurmNative } from '../../node/scheduler/native/slurm.ts'
import { assert, suite } from '../harness.ts'
import { never, open, openCluster, prepare } from './slurm-rig.ts'

const t = suite('dependents of a job that has left, with real Slurm')

t('[NATIVE-7] the tasks that aftercorr can never start are listed as cancelled', async (ctx) => {
  const cluster = await openCluster(ctx)
  const { shell } = nativeSchedulerOf(await open(ctx, await prepare(ctx, cluster)))!
  const submit = async (option: string): Promise<number> =>
    Number(
      await cluster.command(
        ['sbatch', '--parsable', '--array=1-4', '--begin=now+1day', '-o', '/dev/null', option],
        '#!/bin/sh\n',
      ),
    )
  const { username: user } = userInfo()
  const parent = await submit('--hold')
  const id = await submit(`--dependency=aftercorr:${parent}`)
  const tasks = [[1, 4]] as const
  await slurmNative.settle(shell, { id: parent, user, tasks, unsuccessful: [[2, 3]] }, never)
  const rows = await slurmNative.list(shell, [{ id, user, tasks }], never)
  const cancelled = rows.filter(({ row }) => row.state === 'cancelled').map(({ row }) => row.tasks)
  assert.equal([cancelled.toSorted(), rows.length], [['2', '3'], 4])
})

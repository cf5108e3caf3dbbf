// Tests the routes that `init` drafts from the output of Slurm's commands.

import type { BatchShell } from '../../../../node/scheduler/batch/dialect.ts'
import { SchedulerFailure } from '../../../../node/scheduler/driver.ts'
import { candidatesOf, draftSlurmRoutes } from '../../../../node/scheduler/slurm/draft-routes.ts'
import { fieldsOf } from '../../../../node/scheduler/slurm/settings.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('slurm: drafted routes')
const node = (name: string, partition: string, days: number): string => {
  const gres = name.startsWith('g') ? 'gpu:2' : '(null)'
  return `${name}|${partition}|idle|0/8/0/8|8000|0|${days}-00:00:00|${gres}|(null)|up|UNLIMITED|(null)|\n`
}

function draftOf(partitions: readonly string[], nodes: string) {
  const fields = partitions.map((one) => fieldsOf(`PartitionName=${one}`))
  const settings = { config: '', partitions: fields, qos: [], associations: [] }
  return candidatesOf(settings, nodes).map(({ route }) => route)
}

t('a partition that also has nodes without GPUs takes tasks without GPUs', () => {
  const nodes = node('c1', 'main*', 1) + node('c1', 'long', 7) + node('g1', 'long', 7)
  assert.equal(draftOf(['main Default=YES', 'long'], nodes), [{ queue: 'main' }, { queue: 'long' }])
})

t(
  'without a default partition, GPU nodes are kept for GPU tasks unless there are no others',
  () => {
    const [cpu, gpu] = [node('c1', 'cpu', 3), node('g1', 'gpu', 1)]
    assert.equal(draftOf(['cpu', 'gpu'], cpu + gpu), [
      { queue: 'cpu' },
      { gpus_min: 1, queue: 'gpu' },
    ])
    assert.equal(draftOf(['gpu'], gpu), [{ queue: 'gpu' }])
  },
)

t('routes are drafted even if their test times out', async () => {
  let tests = 0
  const shell: BatchShell = {
    environment: {},
    path: (program) => program,
    run() {
      tests++
      return Promise.reject(new SchedulerFailure('timeout', 'sbatch timed out'))
    },
    output(argv) {
      if (argv[0] === 'sinfo') return Promise.resolve(node('c1', 'a', 1) + node('c1', 'b', 2))
      return Promise.resolve(argv.includes('partition') ? 'PartitionName=a\nPartitionName=b' : '')
    },
  }
  const routes = await draftSlurmRoutes(shell, new AbortController().signal)
  assert.equal([routes, tests], [[{ queue: 'a' }, { queue: 'b' }], 1])
})

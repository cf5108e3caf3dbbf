// Tests jobs that reach their time limit because of the recorder.
// group: recorder-sites

import { assert, eventually, suite } from '../../harness.ts'
import { attempt, type Place } from '../batch-place.ts'
import {
  copiedBack,
  gridnode,
  newPlace,
  occupy,
  openSites,
  put,
  read,
  remotePlace,
  rowOf,
  sbatch,
} from './two-sites.ts'

const t = suite("the recorder's cost")
t.before(openSites)

const limitSeconds = 10
/** It ends only without the recorder. */
const script = `#!/bin/bash
#GRID --walltime ${limitSeconds}s
grep -q 'TracerPid:.0' /proc/self/status || while :; do : <job.sh; done
echo ran >>runs
`

function submit(here: Place, ...options: string[]): string {
  if (read(here, 'job.sh') === '') put(`${here.directory}/job.sh`, script)
  return sbatch(here, '-o', 'out', ...options, 'job.sh')
}

t(
  '[MISS-10] a task without a home keeps its timeout, and the next job gets more time',
  async () => {
    const here = remotePlace()
    const { taskRows } = await copiedBack(submit(here))
    assert.equal([taskRows[0]!.reason, read(here, 'runs')], ['walltime', ''])
    assert.match(attempt(here, ['squeue']).err, /reached its time limit.*GRIDNODE_BATCH_CHECK=off/)
    const next = submit(here, '--hold')
    assert.equal((await rowOf(next)).walltimeSeconds, 5 * limitSeconds)
    gridnode(here, 'cancel', next)
  },
)

t('[MISS-10] a task runs again at its home, and the advice turns the recorder off', async (ctx) => {
  const release = await occupy(ctx, 2)
  const here = newPlace()
  const id = submit(here)
  await eventually(async () => (await rowOf(id)).allowedSites?.join() === 'a.example')
  const settings = gridnode(here, 'status', id).matchAll(/(GRIDNODE_\w+)=(\w+|\.)/g)
  const advice = Object.fromEntries(settings.map(([, name, value]) => [name!, value!]))
  const advised = await copiedBack(submit({ ...here, env: { ...here.env, ...advice } }))
  assert.equal(
    [advised.state, advised.sites, advised.walltimeSeconds],
    ['done', ['b.example'], limitSeconds],
  )
  await release()
  assert.equal([(await copiedBack(id)).state, read(here, 'runs')], ['done', 'ran\nran\n'])
})

t('[MISS-10] a task that is too slow by itself keeps its timeout and its files', async () => {
  const here = remotePlace()
  put(`${here.directory}/job.sh`, '#!/bin/sh\n#GRID --walltime 5s\necho ran >>runs; sleep 900\n')
  const { taskRows } = await copiedBack(submit(here))
  assert.equal([taskRows[0]!.reason, read(here, 'runs')], ['walltime', 'ran\n'])
  assert.equal(attempt(here, ['squeue']).err.includes(`recorder`), false)
})

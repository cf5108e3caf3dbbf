// Tests what the recorder does for batch jobs at another embedded site.
// group: recorder-sites

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { TaskLookups } from '../../../protocol/api/batch.ts'
import { isComplete } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite } from '../../harness.ts'
import { copiedBack, home, openSites, put, read, remotePlace, sbatch } from './two-sites.ts'

const t = suite('recorded tasks at an embedded site')
t.before(openSites)

t("[MISS-11] the tasks of an array get the home's listing", async () => {
  const here = remotePlace()
  const data = join(here.directory, 'data')
  for (const name of 'qwertzuiop') put(join(data, name), name)
  put(join(here.directory, '.gridnodeignore'), 'r\n')
  const listing = execFileSync('ls', ['-U', data], { encoding: 'utf8' })
  // Both sites have one file system, so the test also compares what the host has received.
  const script = "ls -U data; tr '\\0' '\\n' <.gridnode-order >&2"
  const row = await copiedBack(sbatch(here, '-a1-2', '-oout%a', '-eerr%a', '--wrap', script))
  assert.equal(
    [row.state, read(here, 'out1'), read(here, 'out2')],
    ['done', listing, listing],
    row.note,
  )
  assert.match(read(here, 'err1'), `/./data\n${listing.replace('r', '8/r')}`)
  assert.ok(!existsSync(join(here.directory, '.gridnode-order')))
})

t('[MISS-1] a task that is requeued twice has the record of all its runs', async () => {
  const here = remotePlace()
  const script = `n=\${SLURM_RESTART_COUNT:-0}; echo $n >run$n
    [ $n = 2 ] || { scontrol requeue $SLURM_JOB_ID; sleep 600; }`
  const row = await copiedBack(sbatch(here, '--requeue', '--wrap', script))
  const { entries } = await home().client.get<TaskLookups>(`/v1/jobs/${row.job}/lookups`)
  const written = entries.filter(({ kind, path }) => kind === 'written' && /run\d$/.test(path))
  assert.equal(
    [row.state, isComplete(entries), written.length, read(here, 'run0')],
    ['done', true, 3, '0\n'],
    row.note,
  )
})

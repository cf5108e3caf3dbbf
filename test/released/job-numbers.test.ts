// Tests the ids of a job array when the command, the home or the host is of the last release without job
// numbers.

import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import { decimalOf } from '../../protocol/base/decimal-id.ts'
import { run } from '../e2e/command.ts'
import type { Site } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { openPair } from './pair.ts'
import { lastBefore } from './versions.ts'

const t = suite('job numbers with 0.4.0')

t('[JOB-19] a task sees the id that sbatch printed, unless only its host is older', async (ctx) => {
  const options = ['--scheduler=embedded', '--cores=2', '--set=scheduler.sandbox=bubblewrap']
  const { folder, earlier, today } = await openPair(ctx, lastBefore('5'), {
    earlier: options,
    today: options,
  })
  let count = 0
  const submit = async (sites: Record<'command' | 'home' | 'host', Site>) => {
    const { command, home, host } = sites
    const cwd = join(folder, `work-${++count}`)
    mkdirSync(cwd)
    const env = {
      PATH: process.env['PATH']!,
      HOME: join(folder, 'home'),
      GRIDNODE_DIR: home.directory,
      GRIDNODE_USER: 'ada',
      GRIDNODE_BATCH_OPTIONS: `--memory=64MiB --sites=${host.name}`,
    }
    const script = 'echo $SLURM_ARRAY_JOB_ID $SLURM_JOB_ID'
    const words = ['--parsable', '-W', '-t', '1', '-a', '1-2', '--wrap', script]
    const ran = await run(command.program, ['compat', '--as', 'slurm/sbatch', '--', ...words], {
      cwd,
      env,
    })
    assert.equal(ran.code, 0, ran.err)
    const id = ran.out.trim()
    const names = readdirSync(cwd).toSorted()
    assert.equal(names, [`slurm-${id}_1.out`, `slurm-${id}_2.out`])
    const [{ job }] = await home.client.get<[JobSummary]>('/v1/jobs', { state: 'all' })
    const seen = names.map((name) => readFileSync(join(cwd, name), 'utf8').trim())
    return { id, long: decimalOf(job), seen }
  }

  const oldHost = await submit({ command: today, home: today, host: earlier })
  assert.equal(oldHost.id, '100000001')
  assert.equal(oldHost.seen, Array(2).fill(`${oldHost.long} ${oldHost.long}`))
  for (const sites of [
    { command: today, home: earlier, host: today },
    { command: earlier, home: today, host: today },
  ]) {
    const { id, long, seen } = await submit(sites)
    assert.equal([id, seen], [long, [1, 2].map((task) => `${id} ${id}00000000${task}`)])
  }
})

// Tests how node selectors are combined with a site's own scheduler arguments.

import type { Submission } from '../../../node/scheduler/driver.ts'
import { submitArguments } from '../../../node/scheduler/slurm/commands.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('node selectors')

t(
  "[PLATFORM-6] a job's --constraint and --exclude are merged with the site's own sbatch arguments",
  () => {
    const nodeSelectors = [
      { kind: 'constraint', value: 'V4|V5' },
      { kind: 'exclude', value: 'n[1-2]' },
      { kind: 'select', value: 'rh=8' },
    ] as const
    const submission: Submission = {
      tag: 'a',
      jobName: 'a',
      tasks: [{ taskIndex: 0, directory: '/a' }],
      command: ['true'],
      environment: {},
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 60, nodeSelectors },
    }
    const extraArguments = ['-C', 'grid', '--exclude=n9']
    assert.equal(submitArguments(submission, { extraArguments }).slice(-5), [
      ...extraArguments,
      '--constraint=(V4|V5)&grid',
      '--exclude=n[1-2],n9',
    ])
  },
)

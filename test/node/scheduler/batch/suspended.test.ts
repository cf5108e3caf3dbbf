// Tests how a task's walltime is counted while its site suspends the job.
// test/real/slurm-setups.test.ts tests that a real task keeps its walltime.

import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import { lsfDialect } from '../../../../node/scheduler/lsf/driver.ts'
import { pbsDialect } from '../../../../node/scheduler/pbs/driver.ts'
import { torqueDialect } from '../../../../node/scheduler/pbs/torque.ts'
import { slurmScript } from '../../../../node/scheduler/slurm/commands.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('walltime of suspended jobs')

t(
  'the job script excludes suspended time from the walltime only if the scheduler also does',
  () => {
    const submission = {
      tag: 'feedfacefeedface',
      jobName: 'j',
      command: ['true'],
      environment: {},
      tasks: [{ taskIndex: 0, directory: '/j' }],
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 900 },
    }
    const config = { stateDirectory: '/s' } as never
    const limits = [
      slurmScript,
      pbsDialect(config).script!,
      lsfDialect(config).script!,
      torqueDialect(config).script!,
    ].map((dialect) => {
      const script = batchScript(submission, dialect, { graceSeconds: 5, hintPath: '/dev/null' })
      return [
        /^limit=.*"\$limit.* -k \$grace (.*)"$/m.exec(script)?.[1],
        script.includes('{ keep_walltime "$child"'),
      ]
    })
    assert.equal(limits, [
      ['0', true],
      ['0', true],
      ['0', true],
      ['$walltime', false],
    ])
  },
)

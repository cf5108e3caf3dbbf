// Tests a job that runs several tasks: what it prepares once, and which other jobs it cancels.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { slurmScript } from '../../../../node/scheduler/slurm/commands.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('several tasks in one scheduler job')
const tag = '00000000000000aa'

t(
  'the job script sets up PATH once, and cancels only array elements whose tasks another element ran',
  async (ctx) => {
    const root = ctx.tmp()
    const tasks = Array.from({ length: 7 }, (_, taskIndex) => {
      const directory = join(root, String(taskIndex))
      mkdirSync(join(directory, '.gridnode'), { recursive: true })
      return { taskIndex, directory }
    })
    const claimed = { 1: 'start 71 1', 2: 'held', 3: 'start 71 1', 4: 'cancelled' }
    for (const [task, record] of Object.entries(claimed)) {
      writeFileSync(join(root, task, '.gridnode', `${tag}.start`), `${record}\n`)
    }
    writeFileSync(join(root, 'scancel'), `#!/bin/sh\necho "$@" >>${root}/log\n`, { mode: 0o755 })
    const script = batchScript(
      {
        tag,
        jobName: 'x',
        tasks,
        command: ['sh', '-c', `echo "$GRIDNODE_TASK_ID \${PATH%%:*}" >>${root}/log`],
        environment: {},
        pathSetup: 'mkdir bin; PATH=$PWD/bin:$PATH',
        resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 600 },
      },
      slurmScript,
      { graceSeconds: 5, hintPath: '/dev/null', worklifeSeconds: 600 },
    )
    const env = { PATH: `${root}:${process.env['PATH']}`, SLURM_JOB_ID: '71' }
    assert.equal((await run(['sh', '-s'], { timeoutMs: 300_000, input: script, env })).code, 0)
    assert.equal(readFileSync(join(root, 'log'), 'utf8').trim().split('\n'), [
      ...[0, 5, 6].map((task) => `${task} ${root}/0/bin`),
      '71_[3,5,6]',
    ])
  },
)

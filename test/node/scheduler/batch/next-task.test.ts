// Tests a job that runs several tasks: what it prepares once, which other jobs it cancels, and when it stops.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { readEnd } from '../../../../node/scheduler/processes/task-records.ts'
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

for (const [version, membership, counter] of [
  [1, '7:memory:/slurm/uid_9/job_71/step_batch', 'memory.oom_control'],
  [2, '0::/system.slice/slurmstepd.scope/job_71/step_batch/user/task_0', 'memory.events'],
] as const) {
  t(
    `a task that ignores a kill in cgroup v${version} fails, and is its job's last`,
    async (ctx) => {
      const root = ctx.tmp()
      const group = join(root, 'cgroups', ...membership.split(':').slice(1))
      const tasks = [0, 1, 2].map((taskIndex) => ({
        taskIndex,
        directory: join(root, `${taskIndex}`),
      }))
      for (const path of [group, ...tasks.map((one) => one.directory)]) {
        mkdirSync(path, { recursive: true })
      }
      writeFileSync(join(root, 'membership'), `${membership}\n`)
      const script = batchScript(
        {
          tag,
          jobName: 'x',
          tasks,
          command: [
            'sh',
            '-c',
            `printf 'oom 4\\noom_kill %s\\n' $GRIDNODE_TASK_ID >${group}/${counter}`,
          ],
          environment: {},
          resources: { coresPerTask: 1, memoryBytesPerTask: 2 ** 20, walltimeSeconds: 600 },
        },
        slurmScript,
        { graceSeconds: 5, hintPath: '/dev/null', worklifeSeconds: 600 },
      )
      const input = script
        .replaceAll('/proc/self/cgroup', join(root, 'membership'))
        .replaceAll('/sys/fs/cgroup', join(root, 'cgroups'))
      const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '71' }
      assert.equal((await run(['sh', '-s'], { timeoutMs: 300_000, input, env })).code, 137)
      assert.equal(
        tasks.map(({ directory }) => readEnd(join(directory, '.gridnode', tag))?.how),
        ['exited', 'memory', undefined],
      )
    },
  )
}

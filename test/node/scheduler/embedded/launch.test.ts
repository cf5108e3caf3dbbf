// Counts the programs and mounts that each task of the embedded executor needs, by running a
// supervisor under strace. They determine the rate of short tasks.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { launch } from '../../../../node/scheduler/embedded/launch.ts'
import { addTranche, emptyQueue } from '../../../../node/scheduler/embedded/queue.ts'
import { openSandbox, type SandboxOptions } from '../../../../node/scheduler/processes/sandbox.ts'
import { openStarter } from '../../../../node/scheduler/processes/starter.ts'
import {
  supervisorArgv,
  supervisorProgram,
} from '../../../../node/scheduler/processes/supervisor.ts'
import { readEnd } from '../../../../node/scheduler/processes/task-records.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { requireStrace } from '../../../reliability/strace.ts'

const t = suite('task launch in the embedded executor')

/** Runs one task, and returns its exit code, its output and the programs that it executed. */
function trace(ctx: Context, command: readonly string[], sandbox?: SandboxOptions) {
  requireStrace(ctx)
  const [records, directory] = [ctx.tmp(), ctx.tmp()]
  const [tag, log] = ['feedfacefeedface', join(records, 'trace')]
  const base = join(records, `${tag}.0`)
  const environment = { PATH: '/usr/bin:/bin' }
  const taskQueue = emptyQueue(1, 2 ** 30)
  const submission = {
    tag,
    jobName: 'x',
    command,
    environment: { ...environment, COLOR: 'deep blue' },
    tasks: [{ taskIndex: 0, directory }],
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
  }
  const entry = { sequence: 1, submission, forgotten: false, baseOf: () => base }
  let input = supervisorProgram
  launch(
    {
      taskQueue,
      starter: { ...openStarter(), start: (work) => void (input += work.input) },
      sandbox,
      namesDirectory: records,
      environment,
      graceSeconds: 1,
      groups: undefined,
      wrappers: { last: '', count: 0 },
      ahead: new Set(),
      onTaken: () => {},
      onExit: () => {},
    },
    addTranche(taskQueue, entry).tasks.get(0)!,
  )
  const options = ['-f', '-z', '-s', '999', '-e', 'trace=execve', '-o', log]
  const env = { PATH: process.env['PATH'] }
  spawnSync('strace', [...options, 'setsid', ...supervisorArgv(records)], { input, env })
  // The first two are setsid and the supervisor.
  const calls = [...readFileSync(log, 'utf8').matchAll(/execve\("([^"]*)".*/g)].slice(2)
  return {
    exitCode: readEnd(base)?.exitCode,
    stdout: readFileSync(join(directory, '.gridnode/stdout'), 'utf8'),
    programs: calls.map(([, path]) => basename(path!)),
    firstCall: calls[0]?.[0] ?? '',
  }
}

t('a task without a sandbox executes only its program, and never a shell builtin', (ctx) => {
  assert.equal(trace(ctx, ['true']).programs, ['true'])
  const { programs, stdout } = trace(ctx, ['printenv', 'COLOR'])
  assert.equal([programs, stdout], [['printenv'], 'deep blue\n'])
  for (const name of ['exit', 'supervise']) assert.equal(trace(ctx, [name]).exitCode, 127)
})

t(
  'the sandbox executes only three helper programs, and hides /var without an extra mount',
  async (ctx) => {
    const config = { kind: 'auto', hide: [], show: [], network: true } as const
    const { sandbox } = await openSandbox(config)
    if (!sandbox?.expandsVariables) ctx.skip('needs bubblewrap and coreutils 8.31')
    const { programs, stdout, firstCall } = trace(ctx, ['printenv', 'COLOR', 'LC_ALL'], sandbox)
    assert.equal([programs, stdout], [['bwrap', 'sh', 'env', 'printenv'], 'deep blue\n'])
    assert.equal(firstCall.match(/"[^"]*", "\/var"/g), ['"--dir", "/var"'])
  },
)

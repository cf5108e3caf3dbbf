// Tests the end of a task at its walltime, without an executor.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { enforceWalltime } from '../../../../node/scheduler/processes/halt.ts'
import {
  bootId,
  readDescendants,
  readProcess,
} from '../../../../node/scheduler/processes/process-table.ts'
import { assert, eventually, suite } from '../../../harness.ts'

const t = suite('terminating tasks')

t(
  "the walltime is enforced even if it expires before the task's start record is written",
  async (ctx) => {
    const base = join(ctx.tmp(), 'late.0')
    const timer = enforceWalltime({ base, walltimeMs: 10, graceMs: 0 })
    const supervisor = spawn('sh', ['-c', 'sleep 600; exit 3'], { detached: true, stdio: 'ignore' })
    const code = once(supervisor, 'exit')
    ctx.after(() => {
      timer.stop()
      supervisor.kill('SIGKILL')
    })
    const pid = supervisor.pid!
    await eventually(() => readDescendants(pid).length === 1)
    writeFileSync(`${base}.start`, `start ${pid} ${readProcess(pid)!.born} ${bootId()}\n`)
    assert.equal(await code, [3, null], "the supervisor's child was terminated")
    assert.equal(readFileSync(`${base}.halt`, 'utf8'), 'walltime\n')
  },
)

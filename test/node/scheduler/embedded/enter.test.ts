// Tests when a session may enter the sandbox of a task that is starting.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { firstInside } from '../../../../node/scheduler/embedded/enter.ts'
import { readDescendants } from '../../../../node/scheduler/processes/process-table.ts'
import { firstProcess } from '../../../../node/scheduler/processes/sandbox.ts'
import { assert, eventually, suite } from '../../../harness.ts'

const t = suite('entering a sandbox')

t('a session does not enter while bubblewrap still builds the mounts', async (ctx) => {
  const works = spawnSync('bwrap', ['--ro-bind', '/', '/', 'true']).status === 0
  if (!works && process.env['CI'] === undefined) ctx.skip('bubblewrap does not work here')
  // --file copies standard input, so the construction stops until that ends.
  const mounts = '--unshare-pid --ro-bind / / --tmpfs /tmp --file 0 /tmp/input'.split(' ')
  const init = ['--die-with-parent', '--as-pid-1', '/bin/sh', '-c', 'sleep 600; :', firstProcess]
  const child = spawn('bwrap', [...mounts, ...init], { stdio: ['pipe', 'ignore', 'inherit'] })
  await once(child, 'spawn')
  ctx.after(() => (child.kill('SIGKILL'), once(child, 'close')))
  const building = await eventually(() => readDescendants(child.pid!)[0])
  assert.equal(firstInside(child.pid!), undefined)
  child.stdin.end()
  assert.equal(await eventually(() => firstInside(child.pid!)), building)
})

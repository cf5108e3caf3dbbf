// Tests the placeholder of a native job against the fake commands of LSF, whose hold also suspends.

import { heldJob } from '../../../cli/agent/native/held-job.ts'
import type { Context } from '../../../cli/base/command.ts'
import { openOwnerScheduler } from '../../../cli/jobs/native/owner-scheduler.ts'
import { currentUser, FakeMachine } from '../../fakes/batch-commands/machine.ts'
import { startService } from '../../fakes/batch-commands/service.ts'
import { lsf } from '../../fakes/lsf-commands/lsf.ts'
import { assert, eventually, suite } from '../../harness.ts'

const t = suite('the placeholder of a native job')

t('[NATIVE-5] a task that has started just before its hold continues', async (ctx) => {
  const directory = ctx.tmp()
  const machine = new FakeMachine({ directory })
  ctx.after(() => machine.close())
  const service = await startService(directory, lsf(machine))
  ctx.after(() => service.close())
  const PATH = `${service.binDirectory}:/usr/bin:/bin`
  const env = { PATH, HOME: directory, GRIDNODE_USER: currentUser() }
  const context = { directory, terminal: { env, cwd: directory } } as unknown as Context
  const scheduler = await openOwnerScheduler(context, 'lsf')
  const { shell, signal } = scheduler
  await shell.output(['bsub', '-o', '/dev/null', 'sleep 600'], signal)
  const tasks = [[0, 0]] as const
  const state = async () => {
    const watched = [{ id: 1, user: currentUser(), tasks, submittedEpochMs: 0 }]
    const [seen] = await scheduler.observeJobs(scheduler, watched, { readsHistory: false, signal })
    return seen!.rows[0]!.state
  }
  await eventually(async () => (await state()) === 'running')
  const placeholder = heldJob(context, scheduler, { id: 1, array: false })
  assert.equal([await placeholder.claim(tasks), await state()], [[], 'suspended'])
  await placeholder.release(tasks)
  assert.equal(await state(), 'running')
})

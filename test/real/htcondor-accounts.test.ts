// Tests tasks under other accounts on an HTCondor that root has started, as in production.

import { chownSync } from 'node:fs'
import type { LocalAccount, Submission } from '../../node/scheduler/driver.ts'
import { assert, eventually, suite } from '../harness.ts'
import { readOutput } from './batch-rig.ts'
import { allEnded, never, started } from './drills.ts'
import { openCluster, prepare } from './htcondor-rig.ts'

const t = suite('HTCondor driver running as root')

t('runs, suspends, signals and cancels tasks under another account', async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('only root can submit for others')
  const rig = prepare(ctx, await openCluster(ctx), { graceSeconds: 1 })
  const driver = await started(ctx, await rig.open())
  // The job script replaces a home directory in which the account cannot write.
  const home = rig.taskDirectory()
  const account: LocalAccount = { name: 'games', uid: 5, gid: 60, groups: [60], home }
  chownSync(home, account.uid, account.gid)
  const submissionOf = (tag: string, script: string): Submission => {
    const directory = rig.taskDirectory()
    chownSync(directory, account.uid, account.gid)
    return {
      tag: tag.padStart(16, '0'),
      jobName: 'real',
      command: ['sh', '-c', script],
      environment: {},
      account,
      tasks: [{ taskIndex: 0, directory }],
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
    }
  }
  const brief = submissionOf('a', 'id -u; id -G; echo "$USER $HOME"; exit 4')
  const [killed, cancelled] = [submissionOf('b', 'sleep 8000'), submissionOf('c', 'sleep 8000')]
  for (const one of [brief, killed, cancelled]) assert.accepted(await driver.submit(one, never))
  const [ended] = await allEnded(driver, brief.tag)
  assert.equal([ended?.how, ended?.exitCode], ['exited', 4])
  assert.equal(readOutput(brief, 0).stdout, `5\n60\ngames ${home}\n`)
  await eventually(
    async () =>
      (await driver.query(never)).filter(({ status }) => status.kind === 'running').length === 2,
  )
  assert.accepted(await driver.control(cancelled.tag, 'all', { kind: 'suspend' }, never))
  await driver.cancel(cancelled.tag, 'all', never)
  assert.accepted(await driver.control(killed.tag, 'all', { kind: 'signal', name: 'KILL' }, never))
  assert.equal((await allEnded(driver, cancelled.tag))[0]?.how, 'cancelled')
  assert.equal((await allEnded(driver, killed.tag))[0]?.exitCode, 137)
})

// Tests jobs that leave a real OpenPBS or volclava. Run it as an ordinary user of a private, idle
// cluster with four cores (test/real/), with the directory of its commands in GRIDNODE_TEST_HOME_BIN.
// time limit: 3600 s

import { execFileSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { departureSuite } from '../e2e/native/departures.ts'
import { assert, eventually } from '../harness.ts'

const bin = process.env['GRIDNODE_TEST_HOME_BIN'] ?? ''
const isLsf = existsSync(join(bin, 'bsub'))

const { t, own, user } = departureSuite(isLsf ? 'lsf' : 'pbs', async (ctx) => {
  if (bin === '') ctx.skip('needs GRIDNODE_TEST_HOME_BIN')
  const mark = join(ctx.tmp(), 'full')
  const variables = Object.entries(process.env).filter(([name]) => /^LSF_\w+DIR$/.test(name))
  return {
    bin,
    env: Object.fromEntries(variables) as Record<string, string>,
    async setFull(isFull) {
      if (!isFull) return rmSync(mark, { force: true })
      if (existsSync(mark)) return
      const [command, ...args] = (isLsf ? 'bsub -n 4' : 'qsub -f -j oe -l ncpus=4').split(' ')
      const input = `touch ${mark}; while [ -e ${mark} ]; do sleep 1; done\n`
      execFileSync(join(bin, command!), [...args, '-o', '/dev/null'], { input, cwd: '/' })
      await eventually(() => existsSync(mark))
    },
  }
})

t('[NATIVE-10] a job stays for a condition that cannot be applied', async () => {
  const { submit, submitPlain, plain, until, drain } = user()
  const id = await submit('true', own.hold)
  const child = await submitPlain('true', isLsf ? `-w 'started(${id})'` : `-W depend=after:${id}`)
  await plain(`${own.release} ${id}`)
  const { native } = await until(id, (detail) => detail.native?.staysBecause)
  assert.match(native!.staysBecause!, new RegExp(`^job ${child}\\S* depends on it`))
  await drain()
})

t('[NATIVE-10] a failure elsewhere reaches the dependents, despite a release by hand', async () => {
  const { submit, submitPlain, plain, until, drain, setFull, has, notices, gridnode } = user()
  const other = await submit('true', own.hold)
  const id = await submit('[ -n "$GRIDNODE_SITE" ] || touch twice; sleep 110')
  await until(id, ({ tasks }) => tasks.running === 1)
  const never = await submitPlain('touch wrong', own.after(id))
  await submitPlain(
    'touch right',
    isLsf ? `-w 'ended(${id}) && done(${other})'` : `-W depend=afterany:${id},afterok:${other}`,
  )
  await plain(`${own.release} ${id} ${other}`)
  await until(other, ({ state }) => state === 'done')
  await setFull(false)
  await submitPlain('touch free')
  await eventually(() => has('free'))
  assert.ok(!has('right'))
  await gridnode(`cancel ${id}`)
  await eventually(() => has('right'))
  await gridnode('status')
  assert.match(notices(), new RegExp(`job ${never}\\S* (was deleted|can never start)`))
  await (isLsf ? plain(`bkill ${never}`) : submitPlain('touch wrong', own.after(id)))
  await drain()
  assert.equal([has('wrong'), has('twice')], [false, false])
})

if (isLsf)
  t('[NATIVE-2] a requeued job is followed', async () => {
    const { submit, plain, ended, drain, has } = user()
    await drain()
    const id = await submit('[ -e first ] || { touch first; sleep 500; }')
    await eventually(() => has('first'))
    await plain(`brequeue ${id}`)
    assert.equal((await ended(id)).state, 'done')
  })

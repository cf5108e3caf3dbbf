// Tests when the settings of Slurm are read.

import type { BatchShell } from '../../../../node/scheduler/batch/dialect.ts'
import { openSettings } from '../../../../node/scheduler/slurm/settings.ts'
import { clock } from '../../../../node/system/clock.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('slurm: settings')

t('a database that hangs delays no caller once the settings are known', async (ctx) => {
  const real = { ...clock }
  ctx.after(() => void Object.assign(clock, real))
  let [nowMs, calls] = [0, 0]
  clock.monotonicMs = () => nowMs
  let answer = Promise.withResolvers<string>()
  const shell = {
    async output([program, ...args]: readonly string[]) {
      if (program === 'sacctmgr') return (calls++, answer.promise)
      return args.includes('config') ? 'AccountingStorageEnforce = limits\n' : ''
    },
  } as unknown as BatchShell
  const settings = openSettings([])
  const names = async () =>
    (await settings.read(shell, new AbortController().signal)).qos.map((one) => one.get('Name'))
  const qos = (name: string): string => `${name}${'|'.repeat(11)}\n`

  answer.resolve(qos('old'))
  assert.equal(await Promise.all([names(), names()]), [['old'], ['old']])
  ;[answer, nowMs] = [Promise.withResolvers<string>(), 120_000]
  assert.equal([await names(), await names()], [['old'], ['old']])
  answer.resolve(qos('new'))
  await new Promise(setImmediate)
  assert.equal([await names(), calls], [['new'], 2])

  // A response that was requested before a reload may be outdated.
  nowMs += 120_000
  await names()
  settings.clear()
  await new Promise(setImmediate)
  await names()
  assert.equal(calls, 4)
})

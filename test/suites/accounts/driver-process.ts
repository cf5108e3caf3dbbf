// Runs drivers under the daemon's account, and serves the calls of account-suite.ts.

import { gridEngineDriver } from '../../../node/scheduler/grid-engine/driver.ts'
import { htcondorDriver } from '../../../node/scheduler/htcondor/driver.ts'
import { lsfDriver } from '../../../node/scheduler/lsf/driver.ts'
import { pbsDriver } from '../../../node/scheduler/pbs/driver.ts'
import { torqueDriver } from '../../../node/scheduler/pbs/torque.ts'
import { slurmDriver } from '../../../node/scheduler/slurm/driver.ts'

const kinds = {
  slurm: slurmDriver,
  'grid-engine': gridEngineDriver,
  pbs: pbsDriver,
  torque: torqueDriver,
  lsf: lsfDriver,
  htcondor: htcondorDriver,
}
export type BatchKind = keyof typeof kinds

const drivers = []

async function open(kind: BatchKind, config) {
  const driver = kinds[kind](config)
  const number = drivers.push(driver) - 1
  await driver.start()
  driver.onHint(() => process.send!({ id: `hint ${number}` }))
  return { number, abilities: driver.abilities }
}

process.on('disconnect', () => process.exit())
process.on('message', async ({ id, number, method, args, isAborted }) => {
  const signal = isAborted ? AbortSignal.abort() : new AbortController().signal
  try {
    const value = await (method === 'open'
      ? open(...args)
      : drivers[number][method](...args, signal))
    process.send!({ id, value })
  } catch (error) {
    process.send!({ id, error: { name: error.name, code: error.code, message: error.message } })
  }
})

// Runs drivers under the daemon's account, and serves the calls of account-suite.ts.

import type { BatchConfig } from '../../../node/scheduler/batch/driver.ts'
import type { Driver, SchedulerFailure } from '../../../node/scheduler/driver.ts'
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

interface Call {
  readonly id: string
  readonly number: number
  readonly method: string
  readonly args: [BatchKind, BatchConfig]
  readonly isAborted: boolean
}

const drivers: Driver[] = []

async function open(kind: BatchKind, config: BatchConfig) {
  const driver = kinds[kind](config)
  const number = drivers.push(driver) - 1
  await driver.start()
  driver.onHint(() => process.send!({ id: `hint ${number}` }))
  return { number, abilities: driver.abilities }
}

async function serve({ id, number, method, args, isAborted }: Call): Promise<void> {
  const signal = isAborted ? AbortSignal.abort() : new AbortController().signal
  const driver = drivers[number] as unknown as Record<
    string,
    (...all: unknown[]) => Promise<unknown>
  >
  try {
    const value = await (method === 'open' ? open(...args) : driver[method]!(...args, signal))
    process.send!({ id, value })
  } catch (error) {
    const { name, code, message } = error as SchedulerFailure
    process.send!({ id, error: { name, code, message } })
  }
}

process.on('disconnect', () => process.exit())
process.on('message', (call: Call) => void serve(call))

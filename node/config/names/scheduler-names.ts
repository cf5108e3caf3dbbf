// Lists the partitions, queues and accounts of the configured scheduler. It needs no running site.

import { unreachable } from '../../../protocol/base/assert.ts'
import { batchShell } from '../../scheduler/batch/shell.ts'
import { gridEngineDialect } from '../../scheduler/grid-engine/driver.ts'
import { lsfDialect } from '../../scheduler/lsf/driver.ts'
import { pbsDialect } from '../../scheduler/pbs/driver.ts'
import type { SchedulerConfig, SlurmConfig } from '../scheduler.ts'

/** @throws if the scheduler does not respond */
export async function listQueues(
  scheduler: SchedulerConfig,
  signal: AbortSignal,
): Promise<string[]> {
  // Only a driver stores state.
  const stateDirectory = ''
  switch (scheduler.kind) {
    case 'slurm':
      return fromSlurm(scheduler, ['sinfo', '--all', '--noheader', '--format=%R'], signal)
    case 'grid-engine': {
      const { environment } = gridEngineDialect({ ...scheduler.driver, stateDirectory })
      const shell = batchShell(scheduler.driver, environment)
      return namesIn(await shell.output(['qconf', '-sql'], signal), /\S+/g)
    }
    case 'pbs':
    case 'torque': {
      const { environment } = pbsDialect({ ...scheduler.driver, stateDirectory })
      const shell = batchShell(scheduler.driver, environment)
      return namesIn(await shell.output(['qstat', '-Q', '-f'], signal), /(?<=^Queue: )\S+/gm)
    }
    case 'lsf': {
      const { environment } = lsfDialect({ ...scheduler.driver, stateDirectory })
      const shell = batchShell(scheduler.driver, environment)
      return namesIn(await shell.output(['bqueues', '-l'], signal), /(?<=^QUEUE: +)\S+/gm)
    }
    case 'embedded':
    case 'federation':
    case 'htcondor':
    case 'kubernetes':
    case 'none':
      return []
    default:
      return unreachable(scheduler)
  }
}

/** @throws if the accounting database does not respond, or hides accounts from this user */
export async function listAccounts(
  scheduler: SchedulerConfig,
  signal: AbortSignal,
): Promise<string[]> {
  if (scheduler.kind !== 'slurm') return []
  const names = await fromSlurm(
    scheduler,
    ['sacctmgr', '-nP', 'show', 'account', 'format=Account'],
    signal,
  )
  // With PrivateData the list is partial. A complete one has the account root.
  if (!names.includes('root')) throw new Error('sacctmgr does not list them for this user')
  return names
}

async function fromSlurm(
  { binDirectory, environment }: SlurmConfig,
  argv: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const shell = batchShell(binDirectory === undefined ? {} : { binDirectory }, environment)
  return namesIn(await shell.output(argv, signal), /\S+/g)
}

function namesIn(output: string, pattern: RegExp): string[] {
  const names = output.match(pattern)
  if (!names) throw new Error('the scheduler lists none for this user')
  return names
}

// Checks the installation of overflow on the proxy machine, for `gridnode health`. Any user can run it.

import { existsSync, readFileSync } from 'node:fs'
import { messageOf } from '../../base/failure.ts'
import { isLocked } from '../../base/lock-file.ts'
import { readSettings, type OverflowSettings } from '../settings.ts'
import { nodeFiles } from './node-files.ts'
import { liveNodes, livePartitions } from './slurm-programs.ts'
import { problemFile } from './supervise.ts'
import { hasSystemd, serviceLock, unitName } from './unit.ts'

export interface InstallationProblem {
  readonly code:
    | 'unchecked'
    | 'service_stopped'
    | 'service_blocked'
    | 'hook_missing'
    | 'not_configured'
    | 'partition_closed'
    | 'node_down'
    | 'shared_nodes'
  readonly problem: string
  readonly fix: string
}

const runSetup = "run 'gridnode overflow setup' as root, and follow its instructions"

/** Returns no problems if overflow is not set up on this machine. */
export async function checkInstallation(): Promise<readonly InstallationProblem[]> {
  const problems: InstallationProblem[] = []
  try {
    const settings = readSettings()
    if (!settings) return []
    problems.push(...serviceProblems())
    for await (const problem of slurmProblems(settings)) problems.push(problem)
  } catch (error) {
    problems.push({
      code: 'unchecked',
      problem: `cannot check the proxy nodes: ${messageOf(error)}`,
      fix: 'correct this error, and check again',
    })
  }
  return problems
}

function* serviceProblems(): Iterable<InstallationProblem> {
  if (!isLocked(serviceLock)) {
    const command = hasSystemd() ? `systemctl start ${unitName}` : 'gridnode overflow serve'
    yield {
      code: 'service_stopped',
      problem: 'the overflow service is not running',
      fix: `run '${command}' as root`,
    }
  } else if (existsSync(problemFile)) {
    yield { code: 'service_blocked', problem: readFileSync(problemFile, 'utf8'), fix: runSetup }
  }
  const missing = Object.values(nodeFiles).find(
    (path) => path !== nodeFiles.conf && !existsSync(path),
  )
  if (missing) yield { code: 'hook_missing', problem: `${missing} is missing`, fix: runSetup }
}

async function* slurmProblems(settings: OverflowSettings): AsyncIterable<InstallationProblem> {
  const { partition, nodes } = settings
  const rows = (await liveNodes(settings)).filter(({ name }) => nodes.includes(name))
  const own = rows.filter((one) => one.partition === partition)
  if (own.length < nodes.length) {
    yield {
      code: 'not_configured',
      problem: `slurmctld lacks proxy nodes of partition ${partition}`,
      fix: runSetup,
    }
  }
  const other = rows.find((one) => one.partition !== partition)
  if (other) {
    yield {
      code: 'shared_nodes',
      problem: `partition ${other.partition} contains the proxy node ${other.name}`,
      fix: 'list only its compute nodes in slurm.conf',
    }
  }
  for (const { name, state, reason } of own.filter((one) =>
    /down|drain|fail|inval|unknown|\*/.test(one.state),
  )) {
    yield {
      code: 'node_down',
      problem: `the proxy node ${name} is ${state}${reason === 'none' ? '' : ` (${reason})`}`,
      fix: `read the log of ${unitName}, then run 'scontrol update NodeName=${name} State=RESUME'`,
    }
  }
  const state = (await livePartitions(settings))
    .find((one) => one.get('partitionname') === partition)
    ?.get('state')
  if (state !== undefined && state !== 'UP') {
    yield {
      code: 'partition_closed',
      problem: `partition ${partition} has the state ${state}`,
      fix: `run 'scontrol update PartitionName=${partition} State=UP', or 'gridnode overflow remove'`,
    }
  }
}

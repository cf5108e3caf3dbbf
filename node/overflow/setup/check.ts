// Checks the installation of overflow on the proxy machine, for `gridnode health`. Any user can run it.

import { existsSync, readFileSync } from 'node:fs'
import { messageOf } from '../../system/failure.ts'
import { readSettings, type OverflowSettings } from '../settings.ts'
import { nodeFiles } from './node-files.ts'
import { liveNodes } from './slurm-programs.ts'
import { problemFile } from './supervise.ts'
import { hasSystemd, serviceLock, unitName } from './unit.ts'

export interface InstallationProblem {
  readonly code:
    | 'unchecked'
    | 'service_stopped'
    | 'service_blocked'
    | 'hook_missing'
    | 'not_configured'
  readonly problem: string
  readonly fix: string
}

const runSetup = "run 'gridnode overflow setup' as root, and follow its instructions"

/** Returns no problems if overflow is not set up on this machine. */
export async function checkInstallation(
  isLocked: (path: string) => boolean,
  signal: AbortSignal,
): Promise<readonly InstallationProblem[]> {
  const problems: InstallationProblem[] = []
  try {
    const settings = readSettings()
    if (!settings) return []
    problems.push(...serviceProblems(isLocked))
    for await (const problem of slurmProblems(settings, signal)) problems.push(problem)
  } catch (error) {
    problems.push({
      code: 'unchecked',
      problem: `cannot check the proxy nodes: ${messageOf(error)}`,
      fix: 'correct this error, and check again',
    })
  }
  return problems
}

function* serviceProblems(isLocked: (path: string) => boolean): Iterable<InstallationProblem> {
  // With hidepid, other accounts cannot see whether root's process runs.
  if (!(existsSync('/proc/1/stat') ? isLocked(serviceLock) : existsSync(serviceLock))) {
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

/** The daemon checks the state and the partitions of the nodes that Slurm has. */
async function* slurmProblems(
  settings: OverflowSettings,
  signal: AbortSignal,
): AsyncIterable<InstallationProblem> {
  const { partition, nodes } = settings
  const rows = (await liveNodes({ ...settings, signal })).filter(({ name }) => nodes.includes(name))
  const own = rows.filter((one) => one.partition === partition)
  if (own.length < nodes.length) {
    yield {
      code: 'not_configured',
      problem: `slurmctld lacks proxy nodes of partition ${partition}`,
      fix: runSetup,
    }
  }
}

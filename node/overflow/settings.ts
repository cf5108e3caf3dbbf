// The settings of overflow on the proxy machine. `gridnode overflow setup` writes them; the file
// belongs to root, and all users can read it.

import { readFileSync } from 'node:fs'
import {
  integer,
  list,
  oneOf,
  openRecord,
  optional,
  shaped,
  text,
  type Shaped,
} from '../../protocol/base/shape.ts'
import { proxySuffix } from '../scheduler/slurm/proxies.ts'
import { parseJson } from '../system/decoding.ts'
import { codeOf, Failure } from '../system/failure.ts'

/** None of these is below a directory of the daemon, whose account could replace it. */
export const overflowPaths = {
  settings: '/etc/gridnode-overflow/settings.json',
  /** The hook, the private slurm.conf, and the state of slurmd and of the service. */
  state: '/var/lib/gridnode-overflow',
  run: '/run/gridnode-overflow',
  /** Contains a directory for each user ID, which that user owns. */
  spool: '/run/gridnode-overflow/users',
} as const

const name = text({ bytesMax: 64, pattern: /^[A-Za-z][\w-]*$/ })
const path = text({ bytesMax: 4_096, pattern: /^\/[^\0\n]*$/ })
const count = integer({ min: 1, max: 65_535 })

const settingsShape = openRecord({
  partition: name,
  /** The proxy nodes, which are identical. */
  nodes: list(name, { min: 1, max: 64 }),
  /** How the cluster reaches the proxy machine. */
  address: text({ bytesMax: 255, pattern: /^[\w.:-]+$/ }),
  /** The port of the first node. The others follow. */
  port: count,
  cpusPerNode: count,
  /** Limits on running proxies. */
  proxiesMax: count,
  proxiesPerUserMax: count,
  /** [ADMIT-7] Whether automatic overflow includes jobs with a constraint. */
  autoConstraints: oneOf('on', 'off'),
  /** The path of `gridnode`. */
  launcher: path,
  /** The `--dir` with which users reach the daemon. */
  directory: path,
  /** A PATH with Slurm's commands and the system's. */
  searchPath: path,
  /** The cluster's slurm.conf. */
  slurmConf: path,
  /** [PROXY-12] The user of the self-test, its further options of sbatch, and where it works. */
  testUser: optional(text({ bytesMax: 256, pattern: /^\S+$/ })),
  testOptions: optional(list(text({ bytesMax: 1_024 }), { max: 64 })),
  testDirectory: optional(path),
})

export type OverflowSettings = Shaped<typeof settingsShape>

/** Returns undefined if overflow is not set up on this machine. */
export function readSettings(file: string = overflowPaths.settings): OverflowSettings | undefined {
  try {
    return parseSettings(parseJson(readFileSync(file, 'utf8')), file)
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw error
  }
}

export function parseSettings(value: unknown, source: string): OverflowSettings {
  const outcome = shaped(settingsShape, value)
  if (outcome.ok) return outcome.value
  throw new Failure('invalid_settings', `${source}: ${outcome.refusal.detail}`)
}

/** Returns the partition in which proxies run. `partition` itself is down, and only marks consent. */
export function proxyPartitionOf({ partition }: Pick<OverflowSettings, 'partition'>): string {
  return partition + proxySuffix
}

/** Returns the complete environment for Slurm's commands. */
export function slurmEnvironment({
  searchPath,
  slurmConf,
}: Pick<OverflowSettings, 'searchPath' | 'slurmConf'>): Record<string, string> {
  return { PATH: searchPath, SLURM_CONF: slurmConf }
}

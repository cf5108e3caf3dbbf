// Checks Slurm's side of overflow for `gridnode health`: the proxy nodes and their partitions. Pure.

import type { DriverFinding, DriverFindings } from '../driver.ts'
import type { NodeRow } from './capacity.ts'
import { isProxy, proxiesOf, proxySuffix, proxyTier } from './proxies.ts'
import { settingOf, type SlurmSettings } from './settings.ts'

const unavailable = /down|drain|fail|inval|unknown|\*/

/** Users request `consent`, and proxies run in `proxies`. */
type Role = 'consent' | 'proxies'

/** The first value is the recommended one. */
type Rule = readonly [key: string, values: readonly string[], harm: string]

const commonRules: readonly Rule[] = [
  ['Default', ['NO'], 'jobs leave the site although their owners did not ask for it'],
  ['MaxTime', ['UNLIMITED'], 'a job without a time limit appears to request that one'],
  ['DefaultTime', ['UNLIMITED', 'NONE'], 'a job without a time limit appears to request that one'],
  ['DefMemPerCPU', ['1'], 'a job without a memory request appears to have one'],
]

const partitionRules: Readonly<Record<Role, readonly Rule[]>> = {
  consent: [
    ...commonRules,
    ['PriorityTier', [String(proxyTier)], 'waiting jobs may show the reason PartitionDown'],
  ],
  proxies: [
    ...commonRules,
    ['OverTimeLimit', ['0'], 'a job that exceeds its time limit may not end as TIMEOUT'],
    ['OverSubscribe', ['NO', 'FORCE'], 'a proxy may not get the CPUs that its job requests'],
    ['PreemptMode', ['OFF'], 'Slurm may preempt forwarded jobs'],
    ['PriorityTier', [String(proxyTier)], 'proxies may start late if the queue is long'],
    ['Hidden', ['NO'], 'squeue omits forwarded jobs'],
  ],
}

function roleOf(name: string, all: readonly string[]): Role {
  return all.some((other) => other + proxySuffix === name) ? 'proxies' : 'consent'
}

/** @param rows all nodes of the cluster */
export function proxyFindings(
  rows: readonly NodeRow[],
  settings: Pick<SlurmSettings, 'config' | 'partitions'>,
): DriverFindings {
  if (!rows.some(isProxy)) return {}
  return {
    overflow_nodes: joinedFindings([...nodeFaults(rows)]),
    overflow_settings: joinedFindings([...settingFaults(rows, settings)]),
  }
}

/** A check has one finding, which describes its first three faults. */
function joinedFindings(faults: readonly DriverFinding[]): DriverFinding | undefined {
  if (faults.length === 0) return undefined
  const joined = (key: 'text' | 'todo'): string =>
    [...new Set(faults.slice(0, 3).map((one) => one[key]))].join('; ')
  const more = faults.length > 3 ? ` (+${faults.length - 3})` : ''
  return { text: joined('text') + more, todo: joined('todo'), count: faults.length }
}

function* nodeFaults(rows: readonly NodeRow[]): Iterable<DriverFinding> {
  const { partitions } = proxiesOf(rows)
  for (const name of partitions) {
    const { available } = rows.find(({ partition }) => partition === name)!
    const expected = roleOf(name, partitions) === 'consent' ? 'DOWN' : 'UP'
    if (available.toUpperCase() === expected) continue
    yield {
      text: `the overflow partition ${name} has the state ${available}`,
      todo: `run 'scontrol update PartitionName=${name} State=${expected}', or finish 'gridnode overflow remove'`,
    }
  }
  const down = rows.filter((row) => isProxy(row) && unavailable.test(row.state))
  const states = new Map(down.map(({ node, state }) => [node, state]))
  const todo =
    "check 'sinfo -R' and 'systemctl status gridnode-overflow' on the proxy machine, then run " +
    `'scontrol update NodeName=${[...states.keys()].join()} State=RESUME'`
  for (const [node, state] of states) yield { text: `the proxy node ${node} is ${state}`, todo }
}

function* settingFaults(
  rows: readonly NodeRow[],
  { config, partitions }: Pick<SlurmSettings, 'config' | 'partitions'>,
): Iterable<DriverFinding> {
  const proxies = proxiesOf(rows)
  for (const name of proxies.mixed) {
    yield {
      text: `partition ${name} contains proxy nodes, so its jobs may leave the site`,
      todo: `list only compute nodes for partition ${name} in slurm.conf, and do not use Nodes=ALL`,
    }
  }
  const roles = proxies.partitions.map((name) => roleOf(name, proxies.partitions))
  if (roles.length === 1) {
    yield {
      text: `partition ${proxies.partitions[0]} lacks its partition ${proxies.partitions[0]}${proxySuffix}, so no job leaves`,
      todo: "run 'gridnode overflow setup' as root, and replace the lines in slurm.conf",
    }
  } else if (roles.length > 2 || !roles.includes('proxies')) {
    yield {
      text: `several partitions consist of proxy nodes: ${proxies.partitions.join(', ')}`,
      todo: "keep only the partitions that 'gridnode overflow setup' prints",
    }
  }
  for (const fields of partitions) {
    const name = fields.get('PartitionName')!
    if (!proxies.partitions.includes(name)) continue
    for (const [key, values, harm] of partitionRules[roleOf(name, proxies.partitions)]) {
      const value = fields.get(key)
      if (values.includes(value?.replace(/(?<=^FORCE):\d+$/, '') ?? '')) continue
      yield {
        text: `partition ${name} has ${value ? `${key}=${value}` : `no ${key}`}, so ${harm}`,
        todo: `set ${key}=${values[0]} for partition ${name} in slurm.conf`,
      }
    }
  }
  if (/^(0|no)$/i.test(settingOf(config, 'JobRequeue'))) {
    yield {
      text: 'with JobRequeue=0, overflow cannot move or requeue jobs that lack --requeue',
      todo: 'set JobRequeue=1 in slurm.conf',
    }
  }
}

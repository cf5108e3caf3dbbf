// Determines how Slurm allocates resources in a partition: whole nodes, cores or sockets with all
// their threads, and CPUs for memory. Pure.

import { mebibyte } from '../../../protocol/base/units.ts'
import { nodeSizes, type AllocationUnit } from '../../../protocol/rules/market/allocation-unit.ts'
import type { QueueCapacity, Route } from '../capacity.ts'
import { cpusPerCore } from './calendar.ts'
import { parseNodeRows, satisfies, withMemory } from './capacity.ts'
import { settingOf, type Fields, type SlurmSettings } from './settings.ts'

/** Returns whether each job in the partition gets whole nodes. */
export function isExclusive(config: string, partition: Fields): boolean {
  return (
    settingOf(config, 'SelectType') === 'select/linear' ||
    partition.get('OverSubscribe') === 'EXCLUSIVE' ||
    /^(NODE|TOPO)/.test(partition.get('Exclusive') ?? '')
  )
}

/** Returns the `SelectTypeParameters` that apply to the partition, in upper case. */
export function consumablesOf(config: string, partition: Fields): string {
  const own = partition.get('SelectTypeParameters')
  return (own?.startsWith('CR_') ? own : settingOf(config, 'SelectTypeParameters')).toUpperCase()
}

interface Selection {
  /** The output of `sinfo -N`. */
  readonly nodes: string
  /** The arguments that the site and the route add to sbatch. */
  readonly args: readonly string[]
  readonly route: Route | undefined
}

/** Adds the unit of allocation, unless a job gets exactly the CPUs that it requests. */
export function withUnit(
  queue: QueueCapacity,
  { config, partitions, topology = '' }: SlurmSettings,
  { nodes, args, route }: Selection,
): QueueCapacity {
  const partition = partitions.find((one) => one.get('PartitionName') === queue.name) ?? new Map()
  const isWhole = isExclusive(config, partition) || args.includes('--exclusive')
  const sizes = ((isWhole && parseNodeRows(nodes)) || [])
    .filter((row) => row.partition === queue.name && row.cores > 0 && row.memoryBytes > 0)
    .filter(({ features }) => satisfies(features, route?.constraint))
    .map(withMemory)
    .map(({ cores, memoryBytes }) => ({ cores, memory_mib: memoryBytes / mebibyte }))
  const requestsMemory = route?.memory !== 'none' && !queue.lacksMemory
  const perCore = requestsMemory ? memoryPerCpuMax(config, partition) : 0
  const unit: AllocationUnit = {
    cores: cpusTogether(consumablesOf(config, partition), topology, queue.name),
    ...(perCore > 0 && { memory_mib_per_core: perCore }),
    ...(route?.coresPerGpu && { cores_per_gpu: route.coresPerGpu }),
    ...(sizes.length > 0 && { nodes: nodeSizes(sizes) }),
  }
  return unit.cores === 1 && Object.keys(unit).length === 1 ? queue : { ...queue, unit }
}

/** Returns 0 if there is no limit. A partition's limit of either kind replaces the cluster's. */
function memoryPerCpuMax(config: string, partition: Fields): number {
  if (Number(partition.get('MaxMemPerNode')) > 0) return 0
  return Number(partition.get('MaxMemPerCPU')) || Number(settingOf(config, 'MaxMemPerCPU')) || 0
}

/** Returns the CPUs of the smallest part of a node that Slurm allocates. */
function cpusTogether(consumables: string, topology: string, partition: string): number {
  if (consumables.includes('CR_SOCKET')) return cpusPerCore(topology, partition, 'socket')
  return /CR_CORE(_MEMORY)?\b/.test(consumables) ? cpusPerCore(topology, partition) : 1
}

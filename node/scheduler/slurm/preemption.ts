// Checks that Slurm preempts the jobs of a partition, and with enough notice [SPARE-5]. Pure.

import { formatDuration } from '../../../protocol/base/units.ts'
import type { DriverFinding, PreemptionTerms } from '../driver.ts'
import { fieldsOf, type Fields } from './settings.ts'

interface PreemptionSettings {
  /** Output of `scontrol show config`. */
  readonly config: string
  /** Output of `scontrol --all -o show partition`. */
  readonly partitions: string
  /** The partitions of the site's own tasks. Undefined for Slurm's default partition. */
  readonly ownPartition: string | undefined
}

/** Returns the first problem. With preemption by QOS, the partitions do not decide. */
export function preemptionFault(
  { config, partitions, ownPartition }: PreemptionSettings,
  { queue, noticeSeconds }: PreemptionTerms,
): DriverFinding | undefined {
  const type = /^PreemptType\s*=\s*(\S+)/m.exec(config)?.[1] ?? ''
  if (type === 'preempt/qos') return undefined
  if (type !== 'preempt/partition_prio') {
    return {
      text: 'Slurm does not preempt interruptible tasks, because PreemptType is not set',
      todo: 'set PreemptType=preempt/partition_prio and PreemptMode=CANCEL in slurm.conf',
    }
  }
  const all = partitions.split('\n').map(fieldsOf)
  const named = (names: string | undefined): Fields[] =>
    all.filter((one) =>
      names === undefined
        ? one.get('Default') === 'YES'
        : names.split(',').includes(one.get('PartitionName') ?? ''),
    )
  const own = named(ownPartition)
  return named(queue ?? ownPartition)
    .map((partition) => faultOf(partition, own, noticeSeconds))
    .find((fault) => fault !== undefined)
}

function faultOf(
  partition: Fields,
  own: readonly Fields[],
  noticeSeconds: number,
): DriverFinding | undefined {
  const name = partition.get('PartitionName')
  const mode = partition.get('PreemptMode') ?? 'OFF'
  if (!/\b(CANCEL|REQUEUE)\b/.test(mode)) {
    return {
      text: `Slurm does not terminate interruptible tasks: partition ${name} has PreemptMode=${mode}`,
      todo: `set PreemptMode=CANCEL for partition ${name} in slurm.conf`,
    }
  }
  const tierOf = (one: Fields): number => Number(one.get('PriorityTier'))
  if (own.length > 0 && !own.some((one) => tierOf(one) > tierOf(partition))) {
    return {
      text:
        `the site's own jobs cannot preempt interruptible tasks: their partition has no higher ` +
        `PriorityTier than partition ${name}`,
      todo: 'set queue in the price section to a partition with a lower PriorityTier',
    }
  }
  const graceSeconds = Number(partition.get('GraceTime') ?? 0)
  if (graceSeconds >= noticeSeconds) return undefined
  return {
    text:
      `the GraceTime of partition ${name} is ${formatDuration(graceSeconds)}, but the price ` +
      `list promises interruptible tasks a notice of ${formatDuration(noticeSeconds)}`,
    todo:
      `set GraceTime for partition ${name} in slurm.conf to ${noticeSeconds} plus ` +
      'scheduler.poll_interval in seconds, or lower notice',
  }
}

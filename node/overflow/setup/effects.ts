// [PROXY-13] States what the proxy nodes change in Slurm's priorities and reports. Pure.

import { proxyPartitionOf, type OverflowSettings } from '../settings.ts'
import { nodeGpus, type Cluster, type Layout } from './layout.ts'
import { settingOf, type SlurmConf } from './slurm-conf.ts'

/** The output of `scontrol show config`, which includes the defaults. */
type Live = Pick<SlurmConf, 'lines'>

interface Size {
  readonly nodes: number
  readonly cpus: number
  readonly memoryMib: number
  readonly gpus: number
}

const reportDays = 30

export function effectsOf(cluster: Cluster, live: Live, layout: Layout): string[] {
  const [own, added] = [sizeOf(cluster), addedBy(layout)]
  const points = sizePointsMax(own, added, live)
  const direction = /^(yes|1)$/i.test(settingOf(live, 'priorityfavorsmall')) ? 'rises' : 'falls'
  const gib = (mib: number): number => Math.round(mib / 1_024)
  const hasGpus = added.gpus > 0 && /gres\/gpu/.test(settingOf(live, 'accountingstoragetres'))
  return [
    points === 0
      ? 'No priority changes, because the size of a job has no weight.'
      : `A job's priority ${direction} by at most ${points} of the ${weightOf(live)} points for its size, ` +
        'and less for smaller jobs.',
    hasAccounting(live)
      ? `sreport counts ${own.cpus + added.cpus} CPUs instead of ${own.cpus}, ` +
        (hasGpus ? `${own.gpus + added.gpus} GPUs instead of ${own.gpus}, ` : '') +
        `and ${gib(own.memoryMib + added.memoryMib)} GiB instead of ${gib(own.memoryMib)}. ` +
        `A full cluster shows ${fullPercent(own, added)}% utilization, and running proxies add to that.`
      : `sinfo counts ${own.cpus + added.cpus} CPUs instead of ${own.cpus}.`,
  ]
}

/** Describes the gain of `--resize` for nodes that could be shared but are not, as after the end of gang scheduling. */
export function gainOfResize(
  cluster: Cluster,
  live: Live,
  { layout, resized }: Readonly<Record<'layout' | 'resized', Layout>>,
): string[] {
  if (layout.node.isShared || !resized.node.isShared) return []
  const [own, before, after] = [sizeOf(cluster), addedBy(layout), addedBy(resized)]
  const [pointsBefore, pointsAfter] = [before, after].map((one) => sizePointsMax(own, one, live))
  const gains = [
    ...(pointsBefore === pointsAfter
      ? []
      : [`priorities change by at most ${pointsAfter} points instead of ${pointsBefore}`]),
    `a full cluster shows ${fullPercent(own, after)}% utilization instead of ${fullPercent(own, before)}%`,
    `the proxy of an exclusive job counts ${resized.node.cpus} CPUs toward its limits instead of ${layout.node.cpus}`,
  ]
  return [
    `these lines keep working, but 'gridnode overflow setup --resize' prints smaller nodes: ${gains.join('; ')}`,
  ]
}

/** `sreport` cannot omit a partition. Without -D, `sacct` would omit the earlier runs of a job. */
export function utilizationCommand(
  cluster: Cluster,
  live: Live,
  settings: Pick<OverflowSettings, 'partition'>,
): string | undefined {
  if (!hasAccounting(live)) return undefined
  const isOwn = `$1 != "${settings.partition}" && $1 != "${proxyPartitionOf(settings)}"`
  const capacity = `${sizeOf(cluster).cpus} * ${reportDays} * 86400`
  return (
    `sacct -aXDTnP -S now-${reportDays}days -E now -o Partition,CPUTimeRAW | ` +
    `awk -F'|' '${isOwn} { s += $2 } END { print 100 * s / (${capacity}) "%" }'`
  )
}

/**
 * Slurm's job size factor is the mean of a job's shares of all nodes and of all CPUs, or the larger
 * share per minute of its limit. The change is thus largest for a job that has the whole cluster.
 */
function sizePointsMax(own: Size, added: Size, live: Live): number {
  const lost = (['nodes', 'cpus'] as const).map((key) => added[key] / (own[key] + added[key]))
  const isRelative = /SMALL_RELATIVE_TO_TIME/i.test(settingOf(live, 'priorityflags'))
  return Math.ceil(weightOf(live) * (isRelative ? Math.max(...lost) : (lost[0]! + lost[1]!) / 2))
}

function weightOf(live: Live): number {
  if (!settingOf(live, 'prioritytype').includes('multifactor')) return 0
  return Number(settingOf(live, 'priorityweightjobsize')) || 0
}

function hasAccounting(live: Live): boolean {
  return settingOf(live, 'accountingstoragetype').includes('slurmdbd')
}

function fullPercent(own: Size, added: Size): number {
  return Math.round((100 * own.cpus) / (own.cpus + added.cpus))
}

function sizeOf({ nodes: rows }: Cluster): Size {
  const nodes = [...new Map(rows.map((one) => [one.name, one])).values()]
  const sum = (values: readonly number[]): number => values.reduce((all, one) => all + one, 0)
  return {
    nodes: nodes.length,
    cpus: sum(nodes.map(({ cpus }) => cpus)),
    memoryMib: sum(nodes.map(({ memoryMib }) => memoryMib)),
    gpus: sum(nodes.flatMap(({ gres }) => nodeGpus(gres).map(({ count }) => count))),
  }
}

/** A filler has one CPU. */
function addedBy({ nodeCount, fillerCount, node, gpuModels }: Layout): Size {
  return {
    nodes: nodeCount + fillerCount,
    cpus: nodeCount * node.cpus + fillerCount,
    memoryMib: nodeCount * node.memoryMib,
    gpus: nodeCount * node.gpus * gpuModels.length,
  }
}

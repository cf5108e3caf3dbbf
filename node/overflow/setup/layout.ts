// [PROXY-1] Sizes the proxy nodes from the offers, and formats their lines of slurm.conf.
//
// Invariants: the nodes never shrink by themselves, so a site that is down changes nothing. Other
// sites write the offers, so only bounded numbers and plain names reach slurm.conf.

import type { OfferRow } from '../../../protocol/api/jobs.ts'
import { expandHostlist } from '../../../protocol/base/hostlist.ts'
import { offeredGpuModels } from '../../../protocol/rules/jobs/gpu-model.ts'
import {
  cpuFeatureNamed,
  cpuFeatureNames,
} from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import { proxyFeature, proxyTier } from '../../scheduler/slurm/proxies.ts'
import { proxyPartitionOf, type OverflowSettings } from '../settings.ts'
import {
  fieldsOf,
  recordsOf,
  settingOf,
  settingsIn,
  type Fields,
  type SlurmConf,
} from './slurm-conf.ts'
import type { LiveNode } from './slurm-programs.ts'

export interface Cluster {
  readonly conf: SlurmConf
  readonly release: number
  /** Without the proxy nodes. */
  readonly nodes: readonly LiveNode[]
}

export type Offer = Pick<OfferRow, 'coresTotal' | 'coresPerTaskMax' | 'gpusTotal' | 'attributes'>

export interface Layout {
  readonly nodeCount: number
  readonly cpusPerNode: number
  /** Nodes that never start, and only let the partition accept jobs with many nodes. */
  readonly fillerCount: number
  readonly features: readonly string[]
  readonly gpuModels: readonly string[]
}

/** 16 TiB. slurmd computes its memory in floating point, where a power of two is exact. */
export const memoryMibPerNode = 2 ** 24
/** Slurm allows 1,024 GPUs on a node. */
const [gpuModelsMax, gpusPerModel] = [16, 64]
const featuresMax = 256
const unknownModel = 'other'
/** These concern submission, and would block or hide a job that the service has moved. */
const accessKey = /^(allow|deny|allocnodes|alternate|default$|hidden|reqresv|rootonly)/

/** Returns the proxy nodes that slurm.conf defines. */
export function definedNodes(
  { nodes }: Pick<OverflowSettings, 'nodes'>,
  conf: SlurmConf,
): Map<string, Fields> {
  return new Map(
    recordsOf(conf, 'nodename')
      .filter((fields) => featuresOf(fields).includes(proxyFeature))
      .flatMap((fields) => namesOf(fields).map((name) => [name, fields] as const))
      .filter(([name]) => nodes.includes(name)),
  )
}

export function namesOf(fields: Fields): readonly string[] {
  return expandHostlist(fields.get('nodename') ?? '') ?? []
}

export function featuresOf(fields: Fields | undefined): readonly string[] {
  return (fields?.get('features') ?? fields?.get('feature'))?.split(',') ?? []
}

export function enforcesAllPartitions(conf: SlurmConf): boolean {
  return settingOf(conf, 'enforcepartlimits').toUpperCase() === 'ALL'
}

export function hasGpuType(conf: SlurmConf): boolean {
  return settingOf(conf, 'grestypes').split(',').includes('gpu')
}

export function planLayout(
  { conf, nodes }: Cluster,
  offers: readonly Offer[],
  {
    previous,
    nodeCount: requested,
  }: {
    previous?: Pick<OverflowSettings, 'nodes' | 'cpusPerNode'> | undefined
    nodeCount?: number | undefined
  },
): Layout {
  const widest = Math.max(
    2,
    ...offers.map((one) => Math.ceil(one.coresTotal / Math.max(1, one.coresPerTaskMax))),
  )
  const nodeCount = requested ?? previous?.nodes.length ?? Math.min(8, widest)
  // Such a cluster rejects a job that is larger than any one of its partitions.
  const matched = enforcesAllPartitions(conf)
    ? [...Map.groupBy(nodes, (one) => one.partition).values()]
    : []
  const cpus = Math.max(
    previous?.cpusPerNode ?? 256,
    // A proxy keeps its cores while results return, when the host already runs the next job.
    (2 * offers.reduce((sum, one) => sum + one.coresTotal, 0)) / nodeCount,
    ...offers.map((one) => 2 * one.coresPerTaskMax),
    ...matched.map((members) => members.reduce((sum, one) => sum + one.cpus, 0) / nodeCount),
  )
  const [defined] = previous ? definedNodes(previous, conf).values() : []
  const offered = offers.flatMap((one) => words(one.attributes['cpu_features']))
  // A node set would add the proxy nodes to the partitions that use it.
  const selecting = recordsOf(conf, 'nodeset').flatMap((set) => words(set.get('feature')))
  // [FACT-5] The owner's agent translates the cluster's own names.
  const own = [...new Set(nodes.flatMap((one) => one.features))].filter((name) =>
    /^\w[\w.:+-]*$/.test(name),
  )
  const features = [
    ...[...cpuFeatureNames, 'avx512'].filter((name) => offered.includes(cpuFeatureNamed(name)!)),
    ...own.slice(0, featuresMax),
  ]
  const typesIn = (gres = ''): string[] => gres.match(/(?<=gpu:)[\w.-]+(?=:)/g) ?? []
  const models = [
    ...typesIn(defined?.get('gres')),
    ...offers
      .filter(({ gpusTotal = 0 }) => gpusTotal > 0)
      .flatMap(({ attributes }) => {
        const named = offeredGpuModels(attributes)
        if (named.length === 0) return [unknownModel]
        return named.map((model) =>
          /^(?!\d+[kmgtp]?$|no_consume$)\w[\w.-]{0,63}$/i.test(model) ? model : unknownModel,
        )
      }),
  ]
  if (models.length > 0)
    models.push(...nodes.flatMap(({ gres }) => typesIn(gres.replaceAll(':no_consume', ''))))
  return {
    nodeCount,
    cpusPerNode: Math.min(4_096, 2 ** Math.ceil(Math.log2(cpus))),
    fillerCount: Math.max(0, ...matched.map((members) => members.length - nodeCount)),
    features: [...new Set([proxyFeature, ...featuresOf(defined), ...features])].filter(
      (name) => !selecting.includes(name),
    ),
    gpuModels: hasGpuType(conf) ? [...new Set(models)].slice(0, gpuModelsMax) : [],
  }
}

function words(value: string | number | undefined): readonly string[] {
  return String(value ?? '').match(/[\w.-]+/g) ?? []
}

export function gresOf({ gpuModels }: Layout): string {
  return gpuModels.map((model) => `gpu:${model}:${gpusPerModel}`).join()
}

export function confLines(
  { conf, release }: Cluster,
  layout: Layout,
  { partition, port, address }: Pick<OverflowSettings, 'partition' | 'port' | 'address'>,
): string[] {
  const { nodeCount, fillerCount, cpusPerNode, features } = layout
  const gres = gresOf(layout)
  // Without NodeHostname, a normal slurmd on this machine cannot mistake itself for a proxy node.
  const nodes = [
    `NodeName=${partition}${range(1, nodeCount)} NodeAddr=${Array(nodeCount).fill(address).join()}`,
    `Port=${range(port, nodeCount)} CPUs=${cpusPerNode} Sockets=1 CoresPerSocket=${cpusPerNode}`,
    `ThreadsPerCore=1 RealMemory=${memoryMibPerNode}`,
    ...(gres === '' ? [] : [`Gres=${gres}`]),
    `Features=${features.join()}`,
  ]
  const fillers = [
    `NodeName=${partition}${range(nodeCount + 1, fillerCount)} State=FUTURE`,
    `Features=${proxyFeature}`,
  ]
  const shared = [
    `Nodes=${partition}${range(1, nodeCount + fillerCount)} PriorityTier=${proxyTier}`,
    'MaxTime=UNLIMITED DefMemPerCPU=1 OverTimeLimit=0 PreemptMode=OFF TRESBillingWeights=CPU=0',
    ...(release >= 2108 && settingOf(conf, 'suspendprogram') !== ''
      ? ['SuspendTime=INFINITE']
      : []),
  ].join(' ')
  const proxies = proxyPartitionOf({ partition })
  const earlier = partitionSettings(conf, partition) ?? []
  return [
    ...[nodes, ...(fillerCount > 0 ? [fillers] : [])].map((line) => line.join(' ')),
    withAdditions(`PartitionName=${partition} State=DOWN ${shared}`, earlier),
    withAdditions(
      `PartitionName=${proxies} State=UP ${shared}`,
      partitionSettings(conf, proxies) ?? earlier.filter(([key]) => !accessKey.test(key)),
    ),
  ]
}

type Setting = readonly [key: string, text: string]

function partitionSettings({ lines }: SlurmConf, name: string): Setting[] | undefined {
  const line = lines.find((one) => fieldsOf(one).get('partitionname') === name)
  return line === undefined ? undefined : [...settingsIn(line)]
}

/** Keeps what the administrator has added to an earlier line, such as AllowGroups. */
function withAdditions(line: string, earlier: readonly Setting[]): string {
  const own = fieldsOf(line)
  return [line, ...earlier.filter(([key]) => !own.has(key)).map(([, text]) => text)].join(' ')
}

function range(first: number, count: number): string {
  return count === 1 ? String(first) : `[${first}-${first + count - 1}]`
}

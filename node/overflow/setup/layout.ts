// [PROXY-1] Sizes the proxy nodes from the offers, and formats their lines of slurm.conf.
//
// Invariants: the nodes never shrink by themselves, because Slurm aborts the jobs of a node whose size
// changes, and a site may only be down. Other sites write the offers, so only bounded numbers and
// plain names reach slurm.conf.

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

export type Offer = Pick<
  OfferRow,
  | 'coresTotal'
  | 'coresPerTaskMax'
  | 'memoryMibTotal'
  | 'memoryMibPerTaskMax'
  | 'gpusTotal'
  | 'attributes'
>

export interface NodeSize {
  readonly cpus: number
  readonly memoryMib: number
  /** Of each model. */
  readonly gpus: number
  /** Proxies oversubscribe it. Otherwise it is large enough for all of them. */
  readonly isShared: boolean
}

export interface Layout {
  readonly nodeCount: number
  readonly node: NodeSize
  /** Nodes that never start, and only let the partition accept jobs with many nodes. */
  readonly fillerCount: number
  readonly features: readonly string[]
  readonly gpuModels: readonly string[]
}

/** 16 TiB. slurmd computes its memory in floating point, where a power of two is exact. */
export const memoryMibMax = 2 ** 24
const [dedicatedCpusMin, cpusMax] = [256, 4_096]
/** The limit of `OverSubscribe`, less one for preemption by QOS. */
const sharesMax = 32_766
/** Slurm allows 1,024 GPUs on a node. */
const [gpuModelsMax, gpusMax] = [16, 64]
const featuresMax = 256
const unknownModel = 'other'
/** These concern submission, and would block or hide a job that the service has moved. */
const accessKey = /^(allow|deny|allocnodes|alternate|default$|hidden|reqresv|rootonly)/
const sharingKey = /^(oversubscribe|selecttypeparameters)$/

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

/** Returns the size of the proxy nodes in slurm.conf, or undefined if it lacks them. */
export function proxyNodeOf(
  settings: Pick<OverflowSettings, 'nodes' | 'partition'>,
  conf: SlurmConf,
): NodeSize | undefined {
  const [fields] = definedNodes(settings, conf).values()
  if (!fields) return undefined
  const partition = recordsOf(conf, 'partitionname').find(
    (one) => one.get('partitionname') === proxyPartitionOf(settings),
  )
  return {
    cpus: Number(fields.get('cpus')) || 1,
    memoryMib: Number(fields.get('realmemory')) || 1,
    gpus: Math.max(0, ...nodeGpus(fields.get('gres')).map(({ count }) => count)),
    isShared: /^FORCE/i.test(partition?.get('oversubscribe') ?? ''),
  }
}

/** Parses the `Gres` of a node. */
export function nodeGpus(gres = ''): { model: string | undefined; count: number }[] {
  return [...gres.replaceAll(':no_consume', '').matchAll(/gpu:(?:([^:,(]+):)?(\d+)/g)].map(
    ([, model, count]) => ({ model, count: Number(count) }),
  )
}

/** Returns the setting with which proxies cannot share cores. */
export function unsharingSetting(conf: SlurmConf): string | undefined {
  // Gang scheduling would suspend them, even with `PreemptMode=OFF`.
  if (/gang/i.test(settingOf(conf, 'preemptmode'))) return 'PreemptMode=GANG'
  // [ADMIT-17] A returned job would either share its CPUs there, or wait for idle nodes.
  const allowsSharing = recordsOf(conf, 'partitionname').some((fields) =>
    /^YES(?!:1$)/i.test(fields.get('oversubscribe') ?? fields.get('shared') ?? ''),
  )
  return allowsSharing ? 'OverSubscribe=YES' : undefined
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
    resizes = false,
  }: {
    previous?: Pick<OverflowSettings, 'nodes' | 'partition'> | undefined
    nodeCount?: number | undefined
    /** Ignores the size that the nodes have in slurm.conf. */
    resizes?: boolean | undefined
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
  const earlier = previous && !resizes ? proxyNodeOf(previous, conf) : undefined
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
  const typesIn = (gres?: string): string[] => nodeGpus(gres).flatMap(({ model }) => model ?? [])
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
  if (models.length > 0) models.push(...nodes.flatMap(({ gres }) => typesIn(gres)))
  return {
    nodeCount,
    node: sizeNode({ conf, nodes }, offers, { nodeCount, matched, earlier }),
    fillerCount: Math.max(0, ...matched.map((members) => members.length - nodeCount)),
    features: [...new Set([proxyFeature, ...featuresOf(defined), ...features])].filter(
      (name) => !selecting.includes(name),
    ),
    gpuModels: hasGpuType(conf) ? [...new Set(models)].slice(0, gpuModelsMax) : [],
  }
}

function sizeNode(
  { conf, nodes }: Pick<Cluster, 'conf' | 'nodes'>,
  offers: readonly Offer[],
  {
    nodeCount,
    matched,
    earlier,
  }: {
    nodeCount: number
    /** The partitions whose largest jobs the proxy partitions must accept. */
    matched: readonly (readonly LiveNode[])[]
    earlier: NodeSize | undefined
  },
): NodeSize {
  const isShared = !unsharingSetting(conf) && (earlier?.isShared ?? true)
  // A proxy keeps its resources while results return, when the host already runs the next job.
  const forAll = (key: 'coresTotal' | 'memoryMibTotal' | 'gpusTotal'): number =>
    (2 * offers.reduce((sum, one) => sum + (one[key] ?? 0), 0)) / nodeCount
  // A closed site offers no node size, so the home's nodes stand for its own.
  const open = offers.filter((one) => one.coresPerTaskMax > 0)
  const isUnknown = !earlier && (offers.length === 0 || open.length < offers.length)
  const home = isUnknown ? nodes : []
  const cpus = Math.max(
    earlier?.cpus ?? 1,
    ...open.map((one) => one.coresPerTaskMax),
    home.reduce((max, one) => Math.max(max, one.cpus), 0),
    ...matched.map((members) => members.reduce((sum, one) => sum + one.cpus, 0) / nodeCount),
  )
  if (!isShared) {
    const twice = offers.map((one) => 2 * one.coresPerTaskMax)
    const all = Math.max(dedicatedCpusMin, cpus, forAll('coresTotal'), ...twice)
    return {
      cpus: Math.min(cpusMax, 2 ** Math.ceil(Math.log2(all))),
      memoryMib: memoryMibMax,
      gpus: gpusMax,
      isShared,
    }
  }
  const memoryMib = Math.max(
    earlier?.memoryMib ?? 1,
    ...open.map((one) => one.memoryMibPerTaskMax),
    home.reduce((max, one) => Math.max(max, one.memoryMib), 0),
    // Only with CR_Core can a partition stop counting memory.
    /CR_CPU_Memory/i.test(settingOf(conf, 'selecttypeparameters')) ? forAll('memoryMibTotal') : 0,
  )
  // Proxies consume GPUs, because Slurm never frees the devices of one with `no_consume`.
  const gpus = Math.max(
    earlier?.gpus ?? 0,
    forAll('gpusTotal'),
    ...offers.map((one) => one.gpusTotal ?? 0),
  )
  return {
    cpus: Math.min(cpusMax, Math.ceil(cpus)),
    memoryMib: Math.min(memoryMibMax, Math.ceil(memoryMib)),
    gpus: Math.min(gpusMax, Math.ceil(gpus)),
    isShared,
  }
}

function words(value: string | number | undefined): readonly string[] {
  return String(value ?? '').match(/[\w.-]+/g) ?? []
}

export function gresOf({ gpuModels, node }: Layout): string {
  return gpuModels.map((model) => `gpu:${model}:${node.gpus}`).join()
}

export function confLines(
  { conf, release }: Cluster,
  layout: Layout,
  {
    partition,
    port,
    address,
    proxiesMax,
  }: Pick<OverflowSettings, 'partition' | 'port' | 'address' | 'proxiesMax'>,
): string[] {
  const { nodeCount, fillerCount, node, features } = layout
  const gres = gresOf(layout)
  // Without NodeHostname, a normal slurmd on this machine cannot mistake itself for a proxy node.
  const nodes = [
    `NodeName=${partition}${range(1, nodeCount)} NodeAddr=${Array(nodeCount).fill(address).join()}`,
    `Port=${range(port, nodeCount)} CPUs=${node.cpus} Sockets=1 CoresPerSocket=${node.cpus}`,
    `ThreadsPerCore=1 RealMemory=${node.memoryMib}`,
    ...(gres === '' ? [] : [`Gres=${gres}`]),
    `Features=${features.join()}`,
  ]
  const fillers = [
    `NodeName=${partition}${range(nodeCount + 1, fillerCount)} State=FUTURE`,
    `Features=${proxyFeature}`,
  ]
  const common = [
    `Nodes=${partition}${range(1, nodeCount + fillerCount)} PriorityTier=${proxyTier}`,
    'MaxTime=UNLIMITED DefMemPerCPU=1 OverTimeLimit=0 PreemptMode=OFF TRESBillingWeights=CPU=0',
    ...(release >= 2108 && settingOf(conf, 'suspendprogram') !== ''
      ? ['SuspendTime=INFINITE']
      : []),
  ].join(' ')
  // Slurm marks a job as shared when it merely tries such a partition, so `partition` is not one.
  const sharing = [
    `OverSubscribe=FORCE:${Math.min(sharesMax, Math.max(2, proxiesMax))}`,
    ...(/CR_CPU/i.test(settingOf(conf, 'selecttypeparameters'))
      ? []
      : ['SelectTypeParameters=CR_Core']),
  ]
  const proxies = proxyPartitionOf({ partition })
  const earlier = partitionSettings(conf, partition) ?? []
  return [
    ...[nodes, ...(fillerCount > 0 ? [fillers] : [])].map((line) => line.join(' ')),
    withAdditions(`PartitionName=${partition} State=DOWN ${common}`, earlier),
    withAdditions(
      [`PartitionName=${proxies} State=UP ${common}`, ...(node.isShared ? sharing : [])].join(' '),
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
  const added = earlier.filter(([key]) => !own.has(key) && !sharingKey.test(key))
  return [line, ...added.map(([, text]) => text)].join(' ')
}

function range(first: number, count: number): string {
  return count === 1 ? String(first) : `[${first}-${first + count - 1}]`
}

// [FACT-2] [FACT-4] Keeps the findings of the probe, and combines them with the scheduler's
// description of its nodes and with `platform.node_names`.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as v from 'valibot'
import { isGpuSlice } from '../../../protocol/rules/jobs/gpu-model.ts'
import { cpuFeatureNamed } from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import {
  chosenType,
  gpuTypesOf,
  gpuTypeWord,
  offeredGpuTypes,
} from '../../../protocol/rules/jobs/platform/gpu-types.ts'
import {
  commonFeatures,
  generationNamed,
  gpuNamed,
  type Gpu,
  type NodeNames,
} from '../../../protocol/rules/jobs/platform/hardware-names.ts'
import {
  additionKinds,
  type HomeFacts,
  type NodeKind,
  type ProbedAdditions,
} from '../../../protocol/rules/jobs/platform/home-facts.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { OwnPlatform } from '../../../protocol/rules/jobs/platform/site-platform.ts'
import { offerAttributes, type ClusterOffer } from '../../../protocol/rules/market/offer.ts'
import { configuredMeaning } from '../../../protocol/scripts/node-facts.ts'
import type { Config } from '../../config/config.ts'
import type { Capacity, NodeGroup } from '../../scheduler/capacity.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import type { Logger } from '../../system/logger.ts'
import type { ProbedNode } from './survey.ts'

export interface Findings {
  readonly nodes: readonly ProbedNode[]
  readonly additions?: ProbedAdditions | undefined
}

export interface KnownFacts {
  /** Notes the scheduler's nodes, and returns the platform to offer for them. */
  publish(
    detected: OwnPlatform,
    capacity: Pick<Capacity, 'nodeGroups' | 'queues' | 'named' | 'routes'>,
  ): OwnPlatform
  /** Adds to the stored findings. */
  keep(findings: Findings): void
  read(site: string, offers: readonly ClusterOffer[]): HomeFacts
  /** [FACT-6] Returns the type for a job that leaves the choice to this site. */
  gpuTypeFor(wanted: readonly string[]): string | undefined
  /** Returns the offered nodes that lack one of these CPU features. `a|b` accepts either. */
  nodesWithout(features: readonly string[]): string[]
}

interface Parts {
  readonly directory: string
  readonly current: { readonly config: Pick<Config, 'platform' | 'scheduler' | 'prices'> }
  readonly logger: Pick<Logger, 'warn'>
}

const findingsSchema = v.object({
  nodes: v.array(
    v.object({
      name: v.string(),
      cpu: v.array(v.string()),
      gpu: v.exactOptional(v.object({ model: v.string(), memoryGb: v.number() })),
    }),
  ),
  additions: v.optional(
    v.object({
      digest: v.string(),
      epochMs: v.number(),
      variables: v.array(
        v.object({ name: v.string(), kind: v.picklist(additionKinds), value: v.string() }),
      ),
    }),
  ),
})
const nodesMax = 256
/** A client gets the kinds with each submission. A cluster with more is treated as undescribed. */
const kindsMax = 1_024

export function openKnownFacts({ directory, current, logger }: Parts): KnownFacts {
  const path = join(directory, 'probe-findings.json')
  let findings: Findings = { nodes: [] }
  try {
    findings = v.parse(findingsSchema, JSON.parse(readFileSync(path, 'utf8')))
  } catch (error) {
    if (codeOf(error) !== 'ENOENT')
      logger.warn("cannot read the probe's findings; repeat it", { error: messageOf(error) })
  }
  let seen = { groups: [] as readonly NodeGroup[], queues: [''], cpu: [] as readonly string[] }
  let kinds: (NodeKind & Pick<NodeGroup, 'nodes'>)[] = []
  const names = (): NodeNames => current.config.platform.node_names ?? []
  const update = (): void => {
    kinds = seen.groups.map((group) => kindOf(group, findings.nodes, names()))
  }
  const offered = (among = seen.queues) =>
    kinds.filter(({ queues }) => queues.some((one) => among.includes(one)))
  // A job that names no model would get it at the price of any GPU.
  const choosesGpus = () => current.config.prices.rows.every((row) => row.gpu_model === undefined)
  return {
    gpuTypeFor: (wanted) =>
      choosesGpus()
        ? chosenType(gpuTypesOf(wanted), gpuTypesOf(describedTypes(offered())))
        : undefined,
    publish(detected, { nodeGroups: groups = [], queues, named = [], routes = [] }) {
      const { platform, scheduler } = current.config
      const { cpu_features: cpu = [] } = detected
      seen = { groups, cpu, queues: [...queues, ...named].map(({ name }) => name) }
      update()
      const featuresIn = (all: readonly NodeKind[]) => all.flatMap((kind) => kind.cpu ?? cpu)
      // A task's size alone selects its route, so a further feature must be on each of them.
      const routed = routes.map((route) =>
        featuresIn(offered(route.queues.map(({ name }) => name))),
      )
      const features = commonFeatures([featuresIn(offered())]).filter(
        (name) => cpu.includes(name) || routed.every((all) => all.includes(name)),
      )
      const gpus = describedTypes(offered())
      return {
        ...detected,
        ...(features.length > 0 && !platform.cpu_features && { cpu_features: features }),
        ...(gpus.length > 0 && { gpus, chooses_gpus: Number(choosesGpus()) }),
        ...(traitsOf(scheduler.kind).tasksRun !== 'forwarded' && { additions: 1 }),
      }
    },
    keep({ nodes, additions = findings.additions }) {
      const byName = new Map(findings.nodes.map((node) => [node.name, node]))
      for (const node of nodes) byName.set(node.name, { ...byName.get(node.name), ...node })
      const next = { nodes: [...byName.values()].slice(-nodesMax), additions }
      replaceFile(path, JSON.stringify(next), 0o600)
      findings = next
      update()
    },
    read(site, offers) {
      const typesOf = (offer: ClusterOffer) =>
        offeredGpuTypes(offerAttributes(offer), offer.platform?.gpus)
      const isProbed = kinds.length === 0 && findings.nodes.length > 0
      return {
        kinds: kinds.length > kindsMax ? [] : kinds.map(({ nodes: _, ...kind }) => kind),
        cpu: isProbed ? commonFeatures(findings.nodes.map(({ cpu }) => cpu)) : seen.cpu,
        names: names(),
        gpus: {
          own: offers.filter((offer) => offer.site === site).flatMap(typesOf),
          others: offers.filter((offer) => offer.site !== site).map(typesOf),
        },
        additions: findings.additions,
      }
    },
    nodesWithout(features) {
      const all = offered()
      const declared = (kind: NodeKind) => kind.features.map(cpuFeatureNamed)
      // A node that nothing describes may be any of the others.
      const has = (kind: NodeKind, name: string): boolean =>
        kind.cpu?.includes(name) ??
        (declared(kind).includes(name) ||
          (seen.cpu.includes(name) &&
            all.every((one) => one.cpu?.includes(name) !== false && !declared(one).includes(name))))
      const unfit = all.filter(
        (kind) => !features.every((any) => any.split('|').some((name) => has(kind, name))),
      )
      // If no node is known to fit, the offer rests on the undescribed nodes.
      return unfit
        .filter((kind) => kind.cpu || unfit.length < all.length)
        .flatMap(({ nodes }) => nodes)
    },
  }
}

/** The administrator's names override the probe, which overrides the usual meaning of a name. */
function kindOf(
  { gpuTypes, ...group }: NodeGroup,
  all: readonly ProbedNode[],
  names: NodeNames,
): NodeKind & Pick<NodeGroup, 'nodes'> {
  const members = new Set(group.nodes)
  const probed = all.filter(({ name }) => members.has(name))
  const labels = [...group.features, ...group.queues]
  const meaningOf = (name: string) => configuredMeaning({ names }, name)
  const usual = (list: readonly string[]) => list.filter((name) => !meaningOf(name))
  const stated = labels.flatMap((name) => meaningOf(name)?.cpu ?? [])
  const base = [
    // A list without the oldest feature names some of the features, and not a generation.
    stated.includes('ssse3') ? stated : [],
    commonFeatures(probed.map(({ cpu }) => cpu)),
    usual(group.features).flatMap((name) => generationNamed(name) ?? []),
  ].find((list) => list.length > 0)
  const declared = group.features.flatMap((name) => cpuFeatureNamed(name) ?? [])
  const gpuOf = (type: string): Gpu | undefined => {
    const isOnly = gpuTypes.length === 1 && !isGpuSlice(type)
    const [first, ...others] = usual([type, ...(isOnly ? group.features : [])]).flatMap(
      (name) => gpuNamed(name) ?? [],
    )
    const alike = others.filter(({ model }) => model === first!.model)
    return (
      [type, ...(isOnly ? labels : [])].map((name) => meaningOf(name)?.gpu).find(Boolean) ??
      probed.find(({ gpu }) => isOnly && gpu)?.gpu ??
      [first, ...alike].sort((a, b) => b!.memoryGb - a!.memoryGb)[0]
    )
  }
  return {
    ...group,
    count: members.size,
    cpu: base && commonFeatures([[...base, ...stated, ...declared]]),
    gpus: gpuTypes.map((type) => ({ type, gpu: gpuOf(type) })),
  }
}

/** Describes each type whose GPUs all have one model, with the smallest memory. */
function describedTypes(kinds: readonly NodeKind[]): string[] {
  const all = kinds.flatMap(({ gpus }) => gpus).filter(({ type }) => /^[\w.-]{1,64}$/.test(type))
  return [...Map.groupBy(all, ({ type }) => type)].slice(0, 32).flatMap(([type, own]) => {
    const model = own[0]!.gpu?.model
    if (!model || own.some(({ gpu }) => gpu?.model !== model)) return []
    return gpuTypeWord({ type, model, memoryGb: Math.min(...own.map(({ gpu }) => gpu!.memoryGb)) })
  })
}

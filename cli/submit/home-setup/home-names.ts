// [FACT-5] Replaces the home's names for nodes and GPUs with what another site must have, or keeps
// the job at its home.

import type { SharePolicy } from '../../../protocol/api/quotes.ts'
import {
  gpuTypeWord,
  grantedType,
  type GpuType,
} from '../../../protocol/rules/jobs/platform/gpu-types.ts'
import { gpuText, type Gpu } from '../../../protocol/rules/jobs/platform/hardware-names.ts'
import type { HomeFacts } from '../../../protocol/rules/jobs/platform/home-facts.ts'
import { appliesTo } from '../../../protocol/rules/jobs/platform/node-selectors.ts'
import { configuredMeaning, translate } from '../../../protocol/scripts/node-facts.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Obstacle } from '../share/share-draft.ts'

export type HomeNames =
  | { readonly kind: 'translated'; readonly options: JobOptions }
  | { readonly kind: 'stays'; readonly obstacle: Obstacle }

/**
 * Returns undefined if the names are not the home's, or the owner has decided where the job runs.
 *
 * @param isQueued the job is in its home's scheduler, so the options are only for other sites
 */
export function homeNames(
  { facts, site, scheduler = '' }: SharePolicy,
  options: JobOptions,
  isQueued: boolean,
): HomeNames | undefined {
  const { nodeSelection = [], place, sites = [], gpuModel } = options
  const isChosen = sites.length > 0 && !sites.includes(site)
  if (!facts || isChosen || !nodeSelection.every((one) => appliesTo(one, scheduler)))
    return undefined
  if (!isQueued && (place === 'home' || place === 'remote' || sites.length === 1)) return undefined
  const { own, others } = facts.gpus
  let found = translate(facts, options)
  // Sites that use the same name for a GPU of unknown model, such as a slice, match by that name.
  const isShared = others.flat().some(({ type }) => type.toLowerCase() === gpuModel?.toLowerCase())
  if (!found.ok && isShared && !configuredMeaning(facts, gpuModel!)) {
    found = translate({ ...facts, names: [...facts.names, [gpuModel!, {}]] }, options)
  }
  if (!found.ok) return stays(options, found.refusal.name)
  const { cpu, gpus } = found.value
  // The home's own scheduler gets the model of the job's requirement, like any host's.
  const suitsHome = (one: GpuType): boolean => {
    const granted = grantedType(one, own)
    return isQueued || (granted !== undefined && granted === (gpuModel ?? granted))
  }
  const gpu = requestsFor(gpus, facts).find(suitsHome)
  if (!gpu && gpus.length > 0 && gpuModel === undefined && nodeSelection.length > 0) {
    const why = `this site does not offer its GPU (${gpuText(gpus[0]!)}) as a model`
    return stays(options, nodeSelection[0]!.value, why)
  }
  const isAny = isQueued && !gpu && gpuModel && configuredMeaning(facts, gpuModel)
  const homeNodes = { cpu, gpu: gpu && gpuTypeWord(gpu) }
  const model = gpu || isAny ? { gpuModel: gpu?.type } : {}
  return { kind: 'translated', options: { homeNodes, ...model } }
}

/** A job requests one name. Returns the possible ones, first those that most other sites would grant. */
function requestsFor(gpus: readonly Gpu[], { gpus: { own, others } }: HomeFacts): GpuType[] {
  const offered = [...others.flat(), ...own].filter(({ type }) => /^[\w.-]{1,64}$/.test(type))
  return [...Map.groupBy(gpus, ({ model }) => model)]
    .flatMap(([model, all]) => {
      const memoryGb = Math.min(...all.map((one) => one.memoryGb))
      const types = offered.filter((one) => one.model === model).map(({ type }) => type)
      return [...new Set([model, ...types])].map((type) => ({ type, model, memoryGb }))
    })
    .map((gpu) => ({ gpu, sites: others.filter((types) => grantedType(gpu, types)).length }))
    .sort((a, b) => b.sites - a.sites)
    .map(({ gpu }) => gpu)
}

function stays(
  { nodeSelection = [] }: JobOptions,
  subject: string | undefined,
  why = subject && `${subject} has no equivalent at other sites`,
): HomeNames {
  const named = nodeSelection.filter(({ value }) => value.includes(subject ?? ''))
  const options = [...new Set(named.map(({ option }) => option))].join(' with ')
  const obstacle: Obstacle = {
    text: `${options || 'it'} selects nodes of this cluster${why ? `, and ${why}` : ''}`,
    cause: { code: 'node_name', subject },
    origin: named[0] && { file: '', line: named[0].line },
  }
  return { kind: 'stays', obstacle }
}

// [FACT-5] Replaces the home's names for nodes and GPUs with what another site must have, or keeps
// the job at its home.

import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import { matchingGpuModel } from '../../../../protocol/rules/jobs/gpu-model.ts'
import {
  chosenType,
  gpuTypeWord,
  grantedType,
  openType,
  type GpuType,
} from '../../../../protocol/rules/jobs/platform/gpu-types.ts'
import type { Gpu } from '../../../../protocol/rules/jobs/platform/hardware-names.ts'
import type { HomeFacts } from '../../../../protocol/rules/jobs/platform/home-facts.ts'
import { appliesTo } from '../../../../protocol/rules/jobs/platform/node-selectors.ts'
import { configuredMeaning, translate } from '../../../../protocol/scripts/node-facts.ts'
import type { JobOptions } from '../../../../protocol/scripts/options/job-options.ts'
import type { Obstacle } from '../../share/share-draft.ts'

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
  const isHomeChosen = place === 'home' || (sites.length === 1 && sites[0] === site)
  const isSentAway =
    (place === 'remote' && !isQueued) || (sites.length > 0 && !sites.includes(site))
  // An owner who excludes the home has chosen the hardware, except for a type of GPU.
  if (isSentAway && (nodeSelection.length > 0 || gpuModel === undefined)) return undefined
  if (!facts || isHomeChosen || !nodeSelection.every((one) => appliesTo(one, scheduler)))
    return undefined
  const { own, others } = facts.gpus
  let found = translate(facts, options)
  // Sites that use the same name for a GPU of unknown model, such as a slice, match by that name.
  const isShared = others.flat().some(({ type }) => type.toLowerCase() === gpuModel?.toLowerCase())
  if (!found.ok && isShared && !configuredMeaning(facts, gpuModel!)) {
    found = translate({ ...facts, names: [...facts.names, [gpuModel!, {}]] }, options)
  }
  if (!found.ok) {
    const { name, impliesGpus } = found.refusal
    const why = impliesGpus && 'may use their GPUs, which it does not request'
    return isSentAway ? undefined : stays(options, name, why)
  }
  const { cpu: homeCpu, gpus } = found.value
  const mayStay = !isQueued && !isSentAway
  if (gpus.length === 0) {
    const isAny = !mayStay && gpuModel && configuredMeaning(facts, gpuModel)
    return {
      kind: 'translated',
      options: { homeNodes: { homeCpu }, ...(isAny && { gpuModel: undefined }) },
    }
  }
  const ownGpu =
    mayStay && gpuModel
      ? matchingGpuModel(
          gpuModel,
          own.map(({ type }) => type),
        )
      : undefined
  // Prices and routes know only a model's name, so one that loses no site is best.
  const named = gpuModel === undefined && mayStay ? [] : requestsFor(gpus, facts)
  const best = named.find(
    (one) =>
      (ownGpu === undefined || grantedType(one, own) === ownGpu) &&
      others.every((types) => grantedType(one, types) || !chosenType(gpus, types)),
  )
  // Only the name keeps the job from a home that does not offer this GPU.
  const gpu =
    best ??
    (mayStay && gpuModel && !ownGpu ? (named[0] ?? { ...gpus[0]!, type: gpuModel }) : undefined)
  const homeGpus = [
    ...new Set((gpu ? [gpu] : gpus.map((one) => ({ ...one, type: openType }))).map(gpuTypeWord)),
  ]
  return {
    kind: 'translated',
    options: { gpuModel: gpu?.type, homeNodes: { homeCpu, homeGpus, ...(!gpu && { ownGpu }) } },
  }
}

/** Returns the names by which sites know these GPUs, if they have one model. */
function requestsFor(gpus: readonly Gpu[], { gpus: { own, others } }: HomeFacts): GpuType[] {
  const { model } = gpus[0]!
  if (/^(nvidia|amd)$/.test(model) || gpus.some((one) => one.model !== model)) return []
  const memoryGb = Math.min(...gpus.map((one) => one.memoryGb))
  const offered = [...others.flat(), ...own].filter(
    (one) => one.model === model && /^[\w.-]{1,64}$/.test(one.type),
  )
  return [...new Set([model, ...offered.map(({ type }) => type)])].map((type) => ({
    type,
    model,
    memoryGb,
  }))
}

function stays(
  { nodeSelection = [] }: JobOptions,
  subject: string | undefined,
  why = subject &&
    (subject === 'tmp'
      ? 'the local disks of other sites are unknown'
      : `${subject} has no equivalent at other sites`),
): HomeNames {
  const named = nodeSelection.filter(
    ({ kind, value }) => kind === subject || value.includes(subject ?? ''),
  )
  const options = [...new Set(named.map(({ option }) => option))].join(' with ')
  const obstacle: Obstacle = {
    text: `${options || 'it'} selects nodes of this cluster${why ? `, and ${why}` : ''}`,
    cause: { code: 'node_name', subject },
    origin: named[0] && { file: '', line: named[0].line },
  }
  return { kind: 'stays', obstacle }
}

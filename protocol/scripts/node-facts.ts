// [FACT-5] Finds the nodes of its home that a job selects, and what another site must have in their place.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { cpuFeatureNamed } from '../rules/jobs/platform/cpu-features.ts'
import {
  anyLike,
  commonFeatures,
  generationNamed,
  gpuNamed,
  unknownGpu,
  type Gpu,
  type Meaning,
} from '../rules/jobs/platform/hardware-names.ts'
import type { HomeFacts, NodeKind } from '../rules/jobs/platform/home-facts.ts'
import type { NodeSelector } from '../rules/jobs/platform/node-selectors.ts'
import type { JobOptions } from './options/job-options.ts'

export type NodeRequest = Pick<
  JobOptions,
  'queue' | 'homeQueue' | 'gpuModel' | 'gpus' | 'chunks' | 'cpuFeatures' | 'isExclusive'
> & { readonly nodeSelection?: readonly NodeSelector[] }

export interface Translation {
  readonly cpu: readonly string[]
  /** Any one of these will do. Empty if any GPU will. */
  readonly gpus: readonly Gpu[]
}

/** `name` is absent for host names, and for an expression that is not understood. */
interface Untranslated {
  readonly name?: string | undefined
  /** It may use the GPUs of its nodes without a request. */
  readonly impliesGpus?: true
}

/** Each alternative lists the names that a node must all have. */
type Alternatives = readonly (readonly string[])[]

const alternativesMax = 64
/** These mean the processor or the GPU that their nodes have. */
const cpuWords =
  /^(cpu|cpuonly|nogpu|mc|x86[_-]64|(intel|amd|xeon|epyc)([_-]?\d+)?|e5-?\d{4}(v\d)?)$/i
const gpuGenerations = /^(kepler|maxwell|pascal|volta|turing|ampere|hopper)([_-]?\d\d(gb?)?)?$/i
/** On nodes with GPUs, these mean only their vendor and memory. */
const gpuWords = /^(gpu|cuda|nvidia|tesla|(gpu|vram|hbm|mem|[_:-])*\d\d?gb?)$/i
const hardwareKey =
  /^(arch|model|features?|(cpu|node|gpu)_?(type|model|arch|gen))\s*==?\s*(?=[\w(])/i

/** Returns the kinds of nodes on which the job could run. A selection that is not understood excludes none. */
export function selectedKinds(facts: HomeFacts, request: NodeRequest): readonly NodeKind[] {
  const { gpuModel, cpuFeatures = [] } = request
  const queue = queueOf(facts, request)
  const alternatives = alternativesOf(facts, request) ?? [[]]
  // A configured name may be that of a generic resource.
  const isResource = (name: string): boolean =>
    !!configuredMeaning(facts, name) && !facts.kinds.some(({ features }) => features.includes(name))
  const matching = facts.kinds.filter(({ features }) =>
    alternatives.some((names) =>
      names.every((name) => features.includes(name) || isResource(name)),
    ),
  )
  // A submit filter may choose the queue, and another site may have what the home lacks.
  const preferences: ((kind: NodeKind) => boolean)[] = [
    ({ queues }) => queues.includes(queue ?? ''),
    ({ gpus }) => usesGpus(request) && gpus.some(({ type }) => (gpuModel ?? type) === type),
    ...cpuFeatures.map(
      (any) => (kind: NodeKind) =>
        kind.features.some((one) => any.split('|').includes(cpuFeatureNamed(one) ?? '')),
    ),
    ({ isDefault }) => isDefault && queue === undefined,
  ]
  return preferences.reduce((kinds, has) => (kinds.some(has) ? kinds.filter(has) : kinds), matching)
}

/** [FACT-4] Returns the CPU features that all nodes have on which the job could run. */
export function selectedCpu(facts: HomeFacts, request: NodeRequest): readonly string[] {
  const kinds = selectedKinds(facts, request)
  if (kinds.length > 0) return commonFeatures(kinds.map(({ cpu }) => cpu ?? facts.cpu))
  const named = translate(facts, request)
  return named.ok && named.value.cpu.length > 0 ? named.value.cpu : facts.cpu
}

export function translate(
  facts: HomeFacts,
  request: NodeRequest,
): Outcome<Translation, Untranslated> {
  const alternatives = alternativesOf(facts, request)
  if (!alternatives) return refuse({})
  const all = alternatives.map((names) => translateAll(facts, request, names))
  const known = all.flatMap((one) => (one.ok ? one.value : []))
  if (known.length === 0) return all[0]!
  const hasGpus = known.every(({ gpus }) => gpus.length > 0)
  // In `haswell|v100`, dropping both needs would accept a node that has neither.
  if (!hasGpus && known.some(({ gpus }) => gpus.length > 0)) return ok(known[0]!)
  const cpu = commonFeatures(known.map((one) => one.cpu))
  return ok({ cpu, gpus: known.flatMap(({ gpus }) => gpus) })
}

function translateAll(
  facts: HomeFacts,
  request: NodeRequest,
  names: readonly string[],
): Outcome<Translation, Untranslated> {
  const { gpuModel } = request
  const queue = queueOf(facts, request)
  const nodeSelection = names.map((value) => ({ kind: 'constraint', value }) as const)
  const kinds = selectedKinds(facts, { ...request, nodeSelection })
  const present = kinds
    .flatMap(({ gpus }) => gpus)
    .filter(({ type }) => (gpuModel ?? type) === type)
  const found = present.flatMap(({ gpu }) => gpu ?? [])
  const ofNodes = {
    cpu: commonFeatures(kinds.map(({ cpu }) => cpu ?? facts.cpu)),
    gpus: found.length === present.length ? found : [],
  }
  const hasGpus = kinds.length > 0 && kinds.every(({ gpus }) => gpus.length > 0)
  // A cluster that does not confine devices gives a job the GPUs of its node without a request.
  const isGpuQueue = queue !== undefined && kinds.length < facts.kinds.length
  const mayUseGpus = hasGpus && (request.isExclusive || isGpuQueue)
  if (mayUseGpus && !usesGpus(request) && !configuredMeaning(facts, queue ?? ''))
    return refuse({ name: queue, impliesGpus: true })
  const cpu: string[] = []
  let [stated, named, implied]: (readonly Gpu[] | undefined)[] = []
  for (const name of [queue ?? [], names, gpuModel ?? []].flat()) {
    const meaning = configuredMeaning(facts, name)
    const [features, gpu] = [generationNamed(name) ?? cpuFeatureNamed(name), gpuNamed(name)]
    if (meaning?.stays) return refuse({ name })
    if (meaning?.gpu && !usesGpus(request)) return refuse({ name, impliesGpus: true })
    if (meaning) {
      cpu.push(...(meaning.cpu ?? []))
      if (meaning.gpu) stated = [meaning.gpu]
    } else if (name === gpuModel) {
      if (present.length > found.length && !stated) return refuse({ name })
      implied = present.length > 0 ? found : gpu && [gpu]
    } else if (!names.includes(name)) {
      // A partition only suggests a GPU, so a site that does not describe its own will do.
      if (ofNodes.gpus.length > 0) implied = [...ofNodes.gpus.map(anyLike), unknownGpu]
    } else if (kinds.length === 0 && facts.kinds.length > 0) return refuse({ name })
    else if (features) cpu.push(...[features].flat())
    else if (cpuWords.test(name) && kinds.length > 0) cpu.push(...ofNodes.cpu)
    // Without a request for GPUs, such a job relies on getting those of a whole node.
    else if (
      !usesGpus(request) ||
      !(gpu || gpuGenerations.test(name) || (hasGpus && gpuWords.test(name)) || name === 'gpu')
    )
      return refuse({ name })
    else if (ofNodes.gpus.length > 0)
      implied = gpuWords.test(name) ? (named ?? ofNodes.gpus.map(anyLike)) : (named = ofNodes.gpus)
    else if (gpu) implied = [gpu]
    else if (name.toLowerCase() !== 'gpu') return refuse({ name })
  }
  const gpus = usesGpus(request) ? (stated ?? implied ?? []) : []
  return ok({ cpu: commonFeatures([cpu]), gpus })
}

export function configuredMeaning(
  { names }: Pick<HomeFacts, 'names'>,
  name: string,
): Meaning | undefined {
  return names.find(([one]) => one === name)?.[1]
}

function queueOf(facts: HomeFacts, { queue, homeQueue = queue }: NodeRequest): string | undefined {
  const isKnown =
    homeQueue !== undefined &&
    (configuredMeaning(facts, homeQueue) ||
      facts.kinds.some(({ queues }) => queues.includes(homeQueue)))
  return isKnown ? homeQueue : undefined
}

function usesGpus({ gpus = 0, chunks = [] }: NodeRequest): boolean {
  return gpus > 0 || chunks.some((chunk) => chunk.gpus > 0)
}

/** No other site has the nodes that a job excludes. */
function alternativesOf(
  facts: HomeFacts,
  { nodeSelection = [] }: NodeRequest,
): Alternatives | undefined {
  const terms = nodeSelection
    .filter(({ kind }) => kind !== 'exclude')
    .map(({ kind, value }) => {
      if (kind === 'constraint') return value
      if (kind === 'gres') return value.split(':', 1)[0]
      if (kind === 'tmp') return kind
      // A node may have local data that no check can see, so only the administrator can translate it.
      if (configuredMeaning(facts, value)) return value
      const namesHosts =
        ['nodelist', 'hosts', 'node'].includes(kind) ||
        /\b(h|hname|host|hostname|vnode)\s*=/i.test(value)
      return namesHosts ? undefined : value.replace(hardwareKey, '').replace(/=(true|1)$/i, '')
    })
  if (terms.includes(undefined)) return undefined
  return terms.length === 0 ? [[]] : parseExpression(terms.map((one) => `(${one})`).join('&'))
}

/** Returns undefined for counts, negations, and `a|b&c`, whose meaning depends on the scheduler. */
export function parseExpression(text: string): Alternatives | undefined {
  const tokens = text.replaceAll(/&&|,/g, '&').match(/[\w.:=+-]+|\|\|?|\S/g) ?? []
  if (tokens.length > 4 * alternativesMax) return undefined
  let at = 0
  const operand = (): Alternatives | undefined => {
    const token = tokens[at++] ?? ''
    if (token !== '(' && token !== '[') return /^\w/.test(token) ? [[token]] : undefined
    const inner = sequence()
    return tokens[at++] === (token === '(' ? ')' : ']') ? inner : undefined
  }
  const sequence = (): Alternatives | undefined => {
    let all = operand()
    const operator = tokens[at] ?? ''
    while (all && /^[&|]/.test(operator) && tokens[at] === operator) {
      at++
      const next = operand()
      if (!next || all.length * next.length > alternativesMax) return undefined
      all =
        operator === '&'
          ? all.flatMap((left) => next.map((right) => [...left, ...right]))
          : [...all, ...next]
    }
    return all
  }
  const all = sequence()
  return at === tokens.length ? all : undefined
}

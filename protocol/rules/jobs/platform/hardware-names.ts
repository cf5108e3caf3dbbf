// [FACT-5] Recognizes the names that clusters give to processors and GPUs.

import { isGpuSlice } from '../gpu-model.ts'
import { cpuFeatureNamed, cpuFeatureNames } from './cpu-features.ts'

export interface Gpu {
  /** Without the vendor and the form factor, such as `v100`. */
  readonly model: string
  /** The nominal memory; 0 if it is unknown. */
  readonly memoryGb: number
}

/** What a name says about a node. An empty meaning holds for any node. */
export interface Meaning {
  readonly cpu?: readonly string[]
  readonly gpu?: Gpu
  /** No other site has an equivalent. */
  readonly stays?: true
}

/** The value of `platform.node_names`. */
export type NodeNames = readonly (readonly [name: string, meaning: Meaning])[]

const westmere = 'ssse3 sse4_1 sse4_2 popcnt aes'
const haswell = `${westmere} avx f16c fma bmi2 avx2`
const skylake = `${haswell} avx512f avx512bw avx512cd avx512dq avx512vl`
const icelake = `${skylake} avx512_vnni avx512ifma avx512vbmi sha_ni`
const generations: Readonly<Record<string, string>> = {
  westmere,
  'sandy(bridge)?|snb': `${westmere} avx`,
  'ivy(bridge)?|ivb': `${westmere} avx f16c`,
  'haswell|hsw|broadwell|bdw|bro': haswell,
  'sky(lake)?|sk[lx]': skylake,
  'cascade(lake)?|clx|csl': `${skylake} avx512_vnni`,
  'icelake|ic[lx]': icelake,
  '(sapphire|emerald|granite)(rapids)?|spr': `${icelake} avx_vnni avx512_bf16 avx512_fp16 amx_tile amx_int8 amx_bf16`,
  'naples|rome|milan|zen[123]': `${haswell} sha_ni`,
  'genoa|bergamo|zen4': `${icelake} avx512_bf16`,
  'turin|zen5': `${icelake} avx512_bf16 avx_vnni`,
}

const gpuName = new RegExp(
  '^(?:gpu|nvidia|tesla|geforce|quadro|amd|instinct|[gr]tx| )*' +
    '(k[248]0|m[46]0|p(?:100|40)|v100|t4|a(?:[134]0|100|[456]000)|l4|l40s?|g?[hb][12]00|mi\\d{2,3}[ax]?|' +
    '[1-5]0[6-9]0(?: ?ti)?|(?<=rtx ?)[4-8]000(?: ?ada)?|titan ?(?:v|xp?|rtx))' +
    '(?:[smx]|sxm\\d?|pcie|nvl|hbm\\d?e?|generation|gpu| |(?<= )\\d{2,3}(?!\\d)(?:gb?)?)*$',
)
/** The smallest memory of the models that come in several sizes. */
const smallestGb: Readonly<Record<string, number>> = { p100: 12, v100: 16, a100: 40, h100: 80 }

/** Parses names such as `v100-32g`, `tesla_v100` and `NVIDIA A100-SXM4-80GB`. */
export function gpuNamed(name: string): Gpu | undefined {
  if (name.length > 64 || isGpuSlice(name)) return undefined
  const text = name.toLowerCase().replaceAll(/[_.:-]/g, ' ')
  const [whole, found] = gpuName.exec(text) ?? []
  if (!whole || !found) return undefined
  const size = /(?<![a-z\d])\d{2,3}/.exec(text.slice(text.indexOf(found) + found.length))?.[0]
  const model = found.replaceAll(' ', '')
  return { model, memoryGb: Number(size ?? smallestGb[model] ?? 0) }
}

/** Returns whether `has` can replace `wanted`. Most models have only one size, which names omit. */
export function gpuSuffices(has: Gpu, wanted: Gpu): boolean {
  return has.model === wanted.model && (has.memoryGb === 0 || has.memoryGb >= wanted.memoryGb)
}

/** Returns all CPU features of a generation such as `haswell` or `CPU_GEN:SKX`. */
export function generationNamed(name: string): readonly string[] | undefined {
  const text = name.toLowerCase().replaceAll(/[_.:-]/g, '')
  return Object.entries(generations)
    .find(([names]) => new RegExp(`^(cpu|gen|intel|xeon|amd|epyc)*(${names})$`).test(text))?.[1]
    .split(' ')
}

/** Parses a value of `platform.node_names`. */
export function parseMeaning(text: string): Meaning | undefined {
  if (text === 'any') return {}
  if (text === 'home') return { stays: true }
  const cpu: string[] = []
  let gpu: Gpu | undefined
  for (const word of text.split(' ')) {
    const model = /^gpu:([\w.-]{1,40})$/.exec(word)?.[1]
    const features = generationNamed(word) ?? cpuFeatureNamed(word)
    if (model && !gpu) gpu = gpuNamed(model) ?? { model: model.toLowerCase(), memoryGb: 0 }
    else if (features) cpu.push(...[features].flat())
    else return undefined
  }
  return { ...(cpu.length > 0 && { cpu }), ...(gpu && { gpu }) }
}

/** Returns the features that are in all of the lists; none if there is no list. */
export function commonFeatures(lists: readonly (readonly string[])[]): string[] {
  if (lists.length === 0) return []
  return cpuFeatureNames.filter((name) => lists.every((one) => one.includes(name)))
}

export function gpuText({ model, memoryGb }: Gpu): string {
  return memoryGb > 0 ? `${model} with ${memoryGb} GB` : model
}

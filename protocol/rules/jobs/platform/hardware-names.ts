// [FACT-5] Recognizes the names that clusters give to processors and GPUs.

import { isGpuSlice } from '../gpu-model.ts'
import { cpuFeatureNamed, cpuFeatureNames } from './cpu-features.ts'

export interface Gpu {
  /** Without the vendor and the form factor, such as `v100`. A job may also need just a vendor. */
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
/** The models by their smallest memory. */
const modelsByGb: Readonly<Record<number, string>> = {
  5: 'k20',
  8: 'm60 1070 1080 2070 2080 3070 4000',
  10: '3080',
  11: '1080ti 2080ti',
  12: 'k40 k80 m40 p100 titanv titanx titanxp 3080ti',
  16: 'v100 t4 a4000 4080 5000 mi50',
  24: 'p40 a10 a30 a5000 l4 3090 4090 6000 titanrtx',
  32: 'mi100 5090',
  40: 'a100',
  48: 'a40 a6000 l40 l40s 6000ada 8000',
  64: 'mi210 mi250 mi250x',
  80: 'h100',
  96: 'gh200',
  128: 'mi300a',
  141: 'h200',
  180: 'b200',
  192: 'mi300x',
}

/** Parses names such as `v100-32g`, `tesla_v100` and `NVIDIA A100-SXM4-80GB`. */
export function gpuNamed(name: string): Gpu | undefined {
  if (name.length > 64 || isGpuSlice(name)) return undefined
  const text = name.toLowerCase().replaceAll(/[_.:-]/g, ' ')
  const [whole, found] = gpuName.exec(text) ?? []
  if (!whole || !found) return undefined
  const size = /(?<![a-z\d])\d{2,3}/.exec(text.slice(text.indexOf(found) + found.length))?.[0]
  const model = found.replaceAll(' ', '')
  const [least] = Object.entries(modelsByGb).find(([, all]) => all.split(' ').includes(model)) ?? []
  return { model, memoryGb: Number(size ?? least ?? 0) }
}

export const unknownGpu: Gpu = { model: 'unknown', memoryGb: 0 }

/** Returns the need for any GPU with the vendor and the memory of this one. */
export function anyLike(gpu: Gpu): Gpu {
  if (!gpuNamed(`rtx ${gpu.model}`)) return gpu
  return { ...gpu, model: gpu.model.startsWith('mi') ? 'amd' : 'nvidia' }
}

/** Returns whether `has` can replace `wanted`. */
export function gpuSuffices(has: Gpu, wanted: Gpu): boolean {
  if (has.memoryGb === 0) return [has.model, unknownGpu.model].includes(wanted.model)
  return [has.model, anyLike(has).model].includes(wanted.model) && has.memoryGb >= wanted.memoryGb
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
    if (model && !gpu) gpu = gpuNamed(model) ?? otherGpu(model.toLowerCase())
    else if (features) cpu.push(...[features].flat())
    else return undefined
  }
  return { ...(cpu.length > 0 && { cpu }), ...(gpu && { gpu }) }
}

/** Parses `11gb`, `amd-64gb`, or a model that is not built in. */
function otherGpu(name: string): Gpu {
  const [, model = 'nvidia', size] = /^(?:(.+)-)?(\d{1,3})gb$/.exec(name) ?? []
  return size ? { model, memoryGb: Number(size) } : { model: name, memoryGb: 0 }
}

/** Returns the features that are in all of the lists; none if there is no list. */
export function commonFeatures(lists: readonly (readonly string[])[]): string[] {
  if (lists.length === 0) return []
  return cpuFeatureNames.filter((name) => lists.every((one) => one.includes(name)))
}

export function gpusText(gpus: readonly Gpu[]): string {
  const texts = gpus
    .filter(({ model }) => model !== unknownGpu.model)
    .map(({ model, memoryGb }) => (memoryGb > 0 ? `${model} with ${memoryGb} GB` : model))
  return [...new Set(texts)].join(' or ')
}

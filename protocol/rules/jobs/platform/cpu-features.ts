// Names the CPU features that sites publish and jobs request [PLATFORM-4]. The names are those of
// /proc/cpuinfo. Only instruction sets that programs are commonly compiled for are included.

import type { Platform } from './job-platform.ts'

export const cpuFeatureNames: readonly string[] = (
  'ssse3 sse4_1 sse4_2 popcnt aes avx f16c fma fma4 bmi2 avx2 avx_vnni sha_ni avx512f avx512bw ' +
  'avx512cd avx512dq avx512vl avx512ifma avx512vbmi avx512_vnni avx512_bf16 avx512_fp16 ' +
  'amx_tile amx_int8 amx_bf16 asimd sve sve2 bf16 i8mm'
).split(' ')

const bySpelling: ReadonlyMap<string, string> = new Map([
  ...cpuFeatureNames.map((name) => [name.replaceAll('_', ''), name] as const),
  ['avx512', 'avx512f'],
  ['fma3', 'fma'],
  ['amx', 'amx_tile'],
  ['neon', 'asimd'],
])

/** Accepts the spellings of clusters, such as `AVX-512` and `sse4.2`. */
export function cpuFeatureNamed(spelling: string): string | undefined {
  return bySpelling.get(spelling.toLowerCase().replaceAll(/[_.-]/g, ''))
}

/** Returns the features that a job certainly needs. `a|b` accepts either. */
export function requiredCpuFeatures({
  requirements,
  platform,
}: {
  readonly requirements: string
  readonly platform?: Platform
}): readonly string[] {
  const isConjunction = !/\|\||\?|!(?!=)|\bfalse\b/.test(requirements)
  const terms = isConjunction ? requirements.matchAll(/["'](\w+)["']\s+in\s+cpu_features\b/g) : []
  return [...(platform?.cpu_features ?? []), ...Array.from(terms, ([, name]) => name!)]
}

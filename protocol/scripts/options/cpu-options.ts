// Recognizes CPU features among the node features that schedulers accept [PLATFORM-4]. Other node
// features are cluster-specific.

import { cpuFeatureNamed } from '../../rules/jobs/platform/cpu-features.ts'
import { applyOption, type ParsedOption, type Reading } from './parser-state.ts'

const featureResource = /^(?:features?|cpu_?(?:flags?|features?))\s*==?\s*/i
const isSet = / ?==? ?(?:true|1)$/i

/**
 * Parses an expression such as `fma&(avx2|avx512)`. `features` has the terms that consist of CPU
 * features, and `isComplete` is false if there are other terms.
 */
export function readCpuFeatures(expression: string): {
  readonly features: readonly string[]
  readonly isComplete: boolean
} {
  const terms = expression.split(/&&?|[,:]/)
  // In `a|b&c`, no single term is certainly required.
  if (terms.length > 1 && /\|/.test(expression.replaceAll(/\([^()&,]*\)/g, ''))) {
    return { features: [], isComplete: false }
  }
  const features = terms.flatMap((term) => {
    const names = term
      .trim()
      .replace(/^\((.*)\)$|^\[(.*)\]$/, '$1$2')
      .split(/\|\|?/)
    const known = names.flatMap((name) => cpuFeatureNamed(name.trim()) ?? [])
    return known.length === names.length ? [[...new Set(known)].join('|')] : []
  })
  return { features, isComplete: features.length === terms.length }
}

/**
 * Applies a resource such as `avx2`, `avx2=true` or `feature=avx2`, in addition to earlier ones.
 * Returns false if the resource is something else.
 */
export function takeCpuResource(reading: Reading, option: ParsedOption, resource: string): boolean {
  const { features, isComplete } = readCpuFeatures(
    resource.replace(featureResource, '').replace(isSet, ''),
  )
  if (!isComplete) return false
  const earlier = reading.options.findLast((one) => one.cpuFeatures)?.cpuFeatures ?? []
  applyOption(reading, option, { cpuFeatures: [...new Set([...earlier, ...features])] })
  return true
}

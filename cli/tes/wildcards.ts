// Converts the wildcards of a TES output to shell patterns. Beyond POSIX, it supports `{a,b}` and
// `**`, which Nextflow passes on from its pipelines.

import { matchName } from '../../protocol/rules/jobs/output-patterns.ts'
import { usageFailure } from '../base/failure.ts'

const patternsMax = 1_024
const depthMax = 16
/** An escaped character, a bracket expression, or any other character. */
const token = /\\.|\[[!^]?\]?(?:\[:[a-z]+:\]|(?!\[:[a-z]+:\])[^\]/])*\]|./gsu

/** Returns the equivalent POSIX patterns. Those for directories precede those for their contents. */
export function posixPatterns(pattern: string): string[] {
  const all = new Set([pattern])
  const plain: string[] = []
  for (const one of all) {
    if (all.size > patternsMax) throw usageFailure(`${pattern} has too many alternatives`)
    const match = /(?<!\\)(?:\{([^{},]*,[^{}]*)\}|\*{2,})/.exec(one)
    if (!match) {
      plain.push(one)
      continue
    }
    const parts =
      match[1]?.split(',') ?? Array.from({ length: depthMax }, (_, n) => `*${'/*'.repeat(n)}`)
    for (const part of parts)
      all.add(one.slice(0, match.index) + part + one.slice(match.index + match[0].length))
  }
  return plain.sort((a, b) => a.split('/').length - b.split('/').length)
}

/** Escapes everything but the wildcards. The pattern has no control characters. */
export function shellPattern(pattern: string): string {
  return pattern.replaceAll(/\\.|[^\w/.*?[\]!^:\P{ASCII}-]/gu, (one) =>
    one.length > 1 ? one : `\\${one}`,
  )
}

/**
 * Checks that a host could have found the path, or a directory above it, with a POSIX pattern. The
 * host's locale determines how many bytes `?` and a bracket expression match.
 */
export function mayMatch(pattern: string, path: string): boolean {
  const names = path.split('/')
  return pattern.split('/').every((part, at) => {
    const name = names[at]
    const loose = part.replaceAll(token, (one) =>
      /^(\?|\[.+)$/.test(one) ? '*' : one.replace(/^\\/, ''),
    )
    if (name === undefined || (name.startsWith('.') && !loose.startsWith('.'))) return false
    return matchName(loose, name)
  })
}

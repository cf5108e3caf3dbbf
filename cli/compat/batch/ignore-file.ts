// Reads `.gridnodeignore`, which names the paths that are neither sent with a job nor copied back.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { OutputPattern } from '../../../protocol/rules/jobs/output-patterns.ts'
import { matchOutputs, parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { usageFailure } from '../../console/failure.ts'

export const ignoreName = '.gridnodeignore'

/**
 * Whether a path, relative to the root, or a directory above it is ignored. Without `isDirectory`,
 * as for a link, the path is ignored if it would be as a file or as a directory.
 */
export type Ignores = (path: string, isDirectory?: boolean) => boolean

export function readIgnored(root: string): Ignores {
  const file = join(root, ignoreName)
  const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []
  const texts = lines.map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => {
      if (line.startsWith('/')) return line.slice(1)
      return line.slice(0, -1).includes('/') ? line : `**/${line}`
    })
  const read = parseOutputPatterns(texts)
  if (!read.ok) {
    throw usageFailure(`${file} has a line that is no pattern: ${JSON.stringify(read.refusal)}`)
  }
  const patterns: readonly OutputPattern[] = read.value
  if (patterns.length === 0) return () => false
  return (path) => matchOutputs(patterns, { files: [path], directories: [path] }).files.length > 0
}

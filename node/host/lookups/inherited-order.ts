// [MISS-11] Detects that a task has listed files which it inherited from an earlier job. The home had
// not seen them when it described its directories, so their order may differ between sites. Pure.

import { basename, dirname } from 'node:path'
import type { Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'

/**
 * @param order the content of `.gridnode-order`
 * @param inputs the absolute paths of the task's input files and directories
 */
export function listsUnordered(
  lookups: readonly Lookup[],
  order: string,
  inputs: Iterable<string>,
): boolean {
  // Shells sort the matches of a pattern.
  const listed = new Set(lookups.flatMap(({ kind, path }) => (kind === 'listed' ? path : [])))
  const ordered = new Set<string>()
  let directory = ''
  for (const word of order.split('\0')) {
    if (word.startsWith('/')) directory = word
    else if (listed.has(directory)) ordered.add(`${directory}/${word}`)
  }
  // Generated inputs are hidden.
  const visible = [...new Set(inputs)].filter(
    (path) => listed.has(dirname(path)) && !basename(path).startsWith('.'),
  )
  return [...Map.groupBy(visible, (path) => dirname(path)).values()].some(
    (paths) => paths.length > 1 && paths.some((path) => !ordered.has(path)),
  )
}

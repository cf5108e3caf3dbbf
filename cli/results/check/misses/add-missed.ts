// [MISS-5] Selects the parts that provide missed files.

import { resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import { addPart, type Part, type Selector } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import type { Miss } from './find-misses.ts'

/** Adds each directory with a miss whole if it fits, and otherwise the missed entry. */
export function addMissed(
  selector: Selector,
  extensible: readonly string[],
  misses: readonly Miss[],
): Part[] {
  const { rules, covered, supply } = selector
  const added: Part[] = []
  const tooLarge = new Set<string>()
  for (const { kind, path } of misses) {
    const directory = extensible.findLast((one) => isUnder(path, [one]))
    const isAdded = added.some((one) => isUnder(path, [one.path]))
    const isOfHost = ['unwritable', 'crossed', 'attribute', 'permitted'].includes(kind)
    if (isOfHost || directory === undefined || supply?.privacyOf(path, directory)) continue
    if (statusOf(path)?.isFile()) supply?.expected.add(path)
    if (isAdded) continue
    const isExcluded =
      rules.privacyOf(path) ||
      rules.isIgnored(path, statusOf(path)?.isDirectory()) ||
      isUnder(path, [...covered]) ||
      // A walk checks where a link leads.
      resolveLinks(path).real !== path
    for (const one of [directory, ...(isExcluded ? [] : [path])]) {
      const part = { path: one, extent: 'whole' } as const
      if (tooLarge.has(one) || !addPart(selector, part)) {
        tooLarge.add(one)
        continue
      }
      added.push(part)
      break
    }
  }
  return added
}

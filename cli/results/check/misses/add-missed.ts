// [MISS-5] Selects the parts that provide missed files.

import { dirname, extname } from 'node:path'
import { resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import { addPart, type Part, type Selector } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import type { Miss } from './find-misses.ts'

const similarMax = 1_000

/** Adds each directory with a miss whole if it fits, and otherwise the missed entry and similar files. */
export function addMissed(
  selector: Selector,
  extensible: readonly string[],
  misses: readonly Miss[],
): Part[] {
  const { supply } = selector
  const added: Part[] = []
  const tooLarge = new Set<string>()
  for (const { kind, path } of misses) {
    const directory = extensible.findLast((one) => isUnder(path, [one]))
    const isAdded = added.some((one) => isUnder(path, [one.path]))
    const isOfHost = ['unwritable', 'crossed', 'attribute', 'permitted'].includes(kind)
    if (isOfHost || directory === undefined || supply?.privacyOf(path, directory)) continue
    if (statusOf(path)?.isFile()) supply?.expected.add(path)
    if (isAdded) continue
    for (const one of [directory, ...(isExcluded(selector, path) ? [] : [path])]) {
      const part = { path: one, extent: 'whole' } as const
      if (tooLarge.has(one) || !addPart(selector, part)) {
        tooLarge.add(one)
        continue
      }
      added.push(part)
      break
    }
  }
  const files = added.filter(({ path }) => statusOf(path)?.isFile())
  return [...added, ...addSimilar(selector, files)]
}

function isExcluded({ rules, covered }: Selector, path: string): boolean {
  return (
    !!rules.privacyOf(path) ||
    rules.isIgnored(path, statusOf(path)?.isDirectory()) ||
    isUnder(path, [...covered]) ||
    // A walk checks where a link leads.
    resolveLinks(path).real !== path
  )
}

/** [SUPPLY-9] A task stops at its first withheld file. Half of the space remains for other misses. */
function addSimilar(selector: Selector, missed: readonly Part[]): Part[] {
  const { selection, supply, bytesMax } = selector
  const keyOf = (path: string): string => `${dirname(path)}/*${extname(path)}`
  const keys = new Set(missed.map(({ path }) => keyOf(path)))
  let bytesLeft = (bytesMax - selection.bytes + selection.namedBytes) / 2
  const isWanted = (path: string): boolean =>
    keys.has(keyOf(path)) && !supply?.privacyOf(path) && !isExcluded(selector, path)
  return [...selection.stubs]
    .flatMap(([path, privacy]) => (privacy === 'large' && isWanted(path) ? path : []))
    .toSorted(new Intl.Collator('en', { numeric: true }).compare)
    .slice(0, similarMax)
    .map((path): Part => ({ path, extent: 'whole' }))
    .filter(({ path }) => (bytesLeft -= Number(selection.files.get(path)!.size)) >= 0)
    .filter((part) => addPart(selector, part))
}

// [MISS-3] Provides what the scan knows and a record does not show: which tests of a file only decide
// on its header.

import type { Scan } from '../../../../protocol/scripts/shell/scan-result.ts'
import { isFixed } from '../../../../protocol/scripts/shell/values.ts'
import { resolveLinks } from '../../../submit/local-paths.ts'

const filesMax = 256

/** Returns the real paths of the files to which the script only appends, perhaps after a header. */
export function appendedFilesOf({ writes }: Scan): string[] {
  return [...Map.groupBy(writes, ({ path }) => path)]
    .filter(([path, all]) => isFixed(path) && all.some(({ mode }) => mode === 'append'))
    .filter(([, all]) => all.every(({ mode }) => mode === 'append' || mode === 'header'))
    .slice(0, filesMax)
    .map(([path]) => resolveLinks(path).real)
}

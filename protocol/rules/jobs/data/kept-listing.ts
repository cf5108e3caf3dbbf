// Defines the listings and the readable paths of a task's directory that its host keeps [RUN-18].

import {
  integer,
  list,
  oneOf,
  openRecord,
  optional,
  shaped,
  text,
  type Shaped,
} from '../../../base/shape.ts'
import { pathErrorOf, reservedName } from '../manifest.ts'
import { streamNames } from '../results.ts'
import { isInside } from '../roots.ts'
import { outsideFiles } from './outside-writes.ts'

export const listedEntriesMax = 1_000

const entryShape = openRecord({
  name: text({ bytesMax: 1_024, pattern: /^[^/]+$/ }),
  kind: oneOf('file', 'directory', 'other'),
  sizeBytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  modifiedEpochMs: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  mode: integer({ min: 0, max: 0o777 }),
  /** Present for a symbolic link. */
  target: optional(text({ bytesMax: 16_384 })),
})
export type KeptEntry = Shaped<typeof entryShape>
const pageShape = list(entryShape, { max: listedEntriesMax })

/** Like `pathErrorOf`, but admits the results in `.gridnode`. The task's token remains unreadable. */
export function keptPathErrorOf(path: string): ReturnType<typeof pathErrorOf> {
  if (isInside(outsideFiles, path) && path !== '/') return undefined
  if (streamNames.some((name) => path === `${reservedName}/${name}`)) return undefined
  return pathErrorOf(isInside(path, outsideFiles) ? path.slice(reservedName.length + 1) : path)
}

/** Returns undefined if the JSON text is not such a page. */
export function parseKeptListing(json: string): readonly KeptEntry[] | undefined {
  try {
    const page = shaped(pageShape, JSON.parse(json))
    return page.ok ? page.value : undefined
  } catch {
    return undefined
  }
}

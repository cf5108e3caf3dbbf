// Defines the listings of a task's directory, and the readable paths of one that its host keeps
// [RUN-18].

import {
  integer,
  list,
  oneOf,
  openRecord,
  optional,
  shaped,
  text,
  type Shape,
  type Shaped,
} from '../../../base/shape.ts'
import { pathErrorOf, reservedName } from '../manifest.ts'
import { streamNames } from '../results.ts'
import { isInside } from '../roots.ts'
import { outsideFiles } from './outside-writes.ts'

export const listedEntriesMax = 1_000

const entryFields = {
  name: text({ bytesMax: 1_024, pattern: /^[^/]+$/ }),
  kind: oneOf('file', 'directory', 'other'),
  sizeBytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
}
const runningEntryShape = openRecord({
  ...entryFields,
  modifiedEpochMs: integer({ min: -Number.MAX_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER }),
})
const entryShape = openRecord({
  ...entryFields,
  modifiedEpochMs: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  mode: integer({ min: 0, max: 0o777 }),
  /** Present for a symbolic link. */
  target: optional(text({ bytesMax: 16_384 })),
})
export type KeptEntry = Shaped<typeof entryShape>

/** Like `pathErrorOf`, but admits the results in `.gridnode`. The task's token remains unreadable. */
export function keptPathErrorOf(path: string): ReturnType<typeof pathErrorOf> {
  if (isInside(outsideFiles, path) && path !== '/') return undefined
  if (streamNames.some((name) => path === `${reservedName}/${name}`)) return undefined
  return pathErrorOf(isInside(path, outsideFiles) ? path.slice(reservedName.length + 1) : path)
}

/** Returns undefined if the JSON text is not such a page. */
export function parseKeptListing(json: string): readonly KeptEntry[] | undefined {
  return parsePage(entryShape, json)
}

/** Like `parseKeptListing`, for the directory of a running task, whose entries have no mode. */
export function parseRunningListing(json: string) {
  return parsePage(runningEntryShape, json)
}

function parsePage<Entry>(entry: Shape<Entry>, json: string): readonly Entry[] | undefined {
  try {
    const page = shaped(list(entry, { max: listedEntriesMax }), JSON.parse(json))
    return page.ok ? page.value : undefined
  } catch {
    return undefined
  }
}

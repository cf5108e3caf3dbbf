// Signs and reads a site's statement of when it made an export [AUDIT-2]. A checkpoint has no date,
// so it does not distinguish an early export from a truncated one.

import { parseSealed, seal, verifySealed } from '../../base/envelope.ts'
import { limits } from '../../base/limits.ts'
import type { Signer, Verifier } from '../../base/note.ts'
import {
  hash,
  integer,
  list,
  record,
  shaped,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'

/** The name of the file in an export, and the kind of its note. */
export const exportTimeName = 'exported'
export const exportTimeBytesMax = 1024 * 1024

const exportTimeShape = record({
  entries: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  root: hash(),
  at: integer({ min: 0, max: 8_640_000_000_000_000 }),
  /** The addressees for which the site knows that its database is not an old copy. */
  confirmed: list(text({ bytesMax: 63 }), { max: limits.sitesMax }),
})
export type ExportTime = Shaped<typeof exportTimeShape>

export function sealExportTime(time: ExportTime, log: Signer): string {
  return seal(exportTimeName, unshape(time), log).note
}

/** Returns undefined unless the note is well-formed and signed with the log key. */
export function readExportTime(note: string, log: Verifier): ExportTime | undefined {
  const sealed = parseSealed(note, { bytesMax: exportTimeBytesMax })
  if (!sealed.ok || sealed.value.kind !== exportTimeName) return undefined
  const time = shaped(exportTimeShape, sealed.value.body)
  return time.ok && verifySealed(sealed.value, log) ? time.value : undefined
}

// Defines the daily digest of local work. What a site's own users run on its own cluster is in no
// statement. So each day the site commits to it with a tree that has one salted record for each
// task. One record can be shown with its path, and tells nothing about the others.
//
// Invariants: a record has one text. Its salt follows from the tranche's salt and the task's
// number, so nobody can choose it later. The day is that on which the node saw the end.

import { sha256Hex } from '../../base/crypto.ts'
import { decode, encode, type Malformed } from '../../base/encoding.ts'
import type { Outcome } from '../../base/outcome.ts'
import {
  hex,
  integer,
  jobId,
  record,
  shaped,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const recordBytesMax = 4_096
export const dayMs = 86_400_000

export const digestRecordShape = record({
  job: jobId(),
  user: text({ bytesMax: 256 }),
  task: count,
  cores: count,
  core_s: count,
  gib_s: count,
  started_ms: count,
  ended_ms: count,
  /** The same as in a task's report. */
  how: text({ bytesMax: 16 }),
  exit_code: integer({ min: -1, max: 255 }),
  salt: hex({ bytes: 16 }),
})
export type DigestRecord = Shaped<typeof digestRecordShape>

/** 16 bytes in hexadecimal. */
export function digestSalt(trancheSalt: string, task: number): string {
  return sha256Hex('gridnode/v1/digest-salt\n', encode([trancheSalt, task])).slice(0, 32)
}

/** The text of a leaf in the day's tree. */
export function formatDigestRecord(one: DigestRecord): string {
  return encode(unshape(one))
}

export function readDigestRecord(line: string): Outcome<DigestRecord, Malformed> {
  const value = decode(line, { bytesMax: recordBytesMax })
  return value.ok ? shaped(digestRecordShape, value.value) : value
}

/** Days since 1970 in UTC. */
export function dayOf(epochMs: number): number {
  return (epochMs - (epochMs % dayMs)) / dayMs
}

// Defines the daily digest of local usage. Jobs that a site's users run on its own cluster appear
// in no statement, so the site commits to them daily with a Merkle tree of one salted record per
// task. A record can be disclosed with its inclusion proof without revealing the others.
//
// Invariants: a record has one encoding. Its salt is derived from the tranche's salt and the task
// number, so it cannot be chosen later. A task belongs to the day on which the daemon saw it end.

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
import { dayMs } from '../../base/units.ts'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const recordBytesMax = 4_096

export const digestRecordShape = record({
  job: jobId(),
  user: text({ bytesMax: 256 }),
  task: count,
  cores: count,
  core_s: count,
  gib_s: count,
  started_ms: count,
  ended_ms: count,
  /** How the task ended, as in its report. */
  how: text({ bytesMax: 16 }),
  exit_code: integer({ min: -1, max: 255 }),
  salt: hex({ bytes: 16 }),
})
export type DigestRecord = Shaped<typeof digestRecordShape>

/** Derives the salt of a task's record: 16 bytes in hexadecimal. */
export function digestSalt(trancheSalt: string, task: number): string {
  return sha256Hex('gridnode/v1/digest-salt\n', encode([trancheSalt, task])).slice(0, 32)
}

/** Encodes a record as a leaf of the day's tree. */
export function formatDigestRecord(one: DigestRecord): string {
  return encode(unshape(one))
}

export function readDigestRecord(line: string): Outcome<DigestRecord, Malformed> {
  const value = decode(line, { bytesMax: recordBytesMax })
  return value.ok ? shaped(digestRecordShape, value.value) : value
}

/** Returns the number of days since 1970, in UTC. */
export function dayOf(epochMs: number): number {
  return (epochMs - (epochMs % dayMs)) / dayMs
}

// The history file format: rows of ring buffers, with one slot of three numbers per time step. A
// slot is overwritten when the ring wraps around.
//
// Invariant: a slot that a crash leaves half written reads as empty.

import type { FileHandle } from 'node:fs/promises'
import { minuteMs } from '../../../protocol/base/units.ts'
import { writeAll } from '../../system/write-all.ts'

export interface RingPoint {
  readonly epochMs: number
  readonly numbers: Numbers
}

export type Numbers = readonly [number, number, number]

/** The first ring has the raw samples, the second has hourly values. */
export const rings = [
  { stepMs: 5 * minuteMs, places: 576, at: 0 },
  { stepMs: 60 * minuteMs, places: 2_160, at: 576 },
] as const
export type Ring = (typeof rings)[number]

export const nameBytes = 64
const pointBytes = 16
export const rowBytes = nameBytes + pointBytes * (rings[0].places + rings[1].places)
const numberMax = 2 ** 32 - 1

export function slotOf({ stepMs }: Ring, epochMs: number): number {
  return Math.floor(epochMs / stepMs)
}

/** Selects the ring for a query. A range of up to about two days gets the finer one. */
export function ringSince(fromEpochMs: number, now: number): Ring {
  const [fine, coarse] = rings
  return fromEpochMs >= now - fine.stepMs * fine.places - coarse.stepMs ? fine : coarse
}

const offsetOf = (row: number, ring: Ring, slot: number): number =>
  row * rowBytes + nameBytes + (ring.at + (slot % ring.places)) * pointBytes

export async function writePoint(
  file: FileHandle,
  row: number,
  ring: Ring,
  { epochMs, numbers }: RingPoint,
): Promise<void> {
  const slot = slotOf(ring, epochMs)
  const bytes = Buffer.alloc(pointBytes)
  for (const [at, value] of [slot, ...numbers].entries()) {
    bytes.writeUInt32BE(Math.min(numberMax, Math.max(0, value)), at * 4)
  }
  await writeAll(file, bytes, offsetOf(row, ring, slot))
}

/** Reads the slot that contains `epochMs`. Returns undefined if it has no value yet. */
export async function readPoint(
  file: FileHandle,
  row: number,
  ring: Ring,
  epochMs: number,
): Promise<Numbers | undefined> {
  const slot = slotOf(ring, epochMs)
  const bytes = Buffer.alloc(pointBytes)
  await file.read(bytes, 0, pointBytes, offsetOf(row, ring, slot))
  return bytes.readUInt32BE(0) === slot ? numbersAt(bytes, 0) : undefined
}

/**
 * Returns the points, oldest first. Slots from an earlier cycle and unwritten slots are skipped.
 */
export async function readRing(
  file: FileHandle,
  row: number,
  ring: Ring,
  at: number,
): Promise<RingPoint[]> {
  const bytes = Buffer.alloc(ring.places * pointBytes)
  await file.read(bytes, 0, bytes.length, offsetOf(row, ring, 0))
  const newest = slotOf(ring, at)
  const points: RingPoint[] = []
  for (let slot = newest - ring.places + 1; slot <= newest; slot++) {
    const offset = (slot % ring.places) * pointBytes
    if (bytes.readUInt32BE(offset) !== slot) continue
    points.push({ epochMs: slot * ring.stepMs, numbers: numbersAt(bytes, offset) })
  }
  return points
}

function numbersAt(bytes: Buffer, offset: number): Numbers {
  return [
    bytes.readUInt32BE(offset + 4),
    bytes.readUInt32BE(offset + 8),
    bytes.readUInt32BE(offset + 12),
  ]
}

// The file of the history: rows of places for three numbers each, one place for each moment, which
// is written again when the time comes round.
//
// Invariant: what a crash leaves half written reads as no value.

import type { FileHandle } from 'node:fs/promises'

export interface RingPoint {
  readonly epochMs: number
  readonly numbers: Numbers
}

export type Numbers = readonly [number, number, number]

const minuteMs = 60_000
/** The first has the values as they were, the second those of each hour. */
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

/** Who asks for two days means the finer values. */
export function ringSince(fromEpochMs: number, now: number): Ring {
  const [fine, coarse] = rings
  return fromEpochMs >= now - fine.stepMs * fine.places - coarse.stepMs ? fine : coarse
}

const placeOf = (row: number, ring: Ring, slot: number): number =>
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
  await file.write(bytes, 0, pointBytes, placeOf(row, ring, slot))
}

/** Of the moment that `epochMs` belongs to; undefined: nothing is known of it yet. */
export async function readPoint(
  file: FileHandle,
  row: number,
  ring: Ring,
  epochMs: number,
): Promise<Numbers | undefined> {
  const slot = slotOf(ring, epochMs)
  const bytes = Buffer.alloc(pointBytes)
  await file.read(bytes, 0, pointBytes, placeOf(row, ring, slot))
  return bytes.readUInt32BE(0) === slot ? numbersAt(bytes, 0) : undefined
}

/** Oldest first. What is from an earlier round of the ring, or was never written, is left out. */
export async function readRing(
  file: FileHandle,
  row: number,
  ring: Ring,
  at: number,
): Promise<RingPoint[]> {
  const bytes = Buffer.alloc(ring.places * pointBytes)
  await file.read(bytes, 0, bytes.length, placeOf(row, ring, 0))
  const newest = slotOf(ring, at)
  const points: RingPoint[] = []
  for (let slot = newest - ring.places + 1; slot <= newest; slot++) {
    const place = (slot % ring.places) * pointBytes
    if (bytes.readUInt32BE(place) !== slot) continue
    points.push({ epochMs: slot * ring.stepMs, numbers: numbersAt(bytes, place) })
  }
  return points
}

function numbersAt(bytes: Buffer, place: number): Numbers {
  return [
    bytes.readUInt32BE(place + 4),
    bytes.readUInt32BE(place + 8),
    bytes.readUInt32BE(place + 12),
  ]
}

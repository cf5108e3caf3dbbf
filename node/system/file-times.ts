// Sets the modification time of a file to the nanosecond, so that `cp -u` and make(1) find a copy as
// old as its source. Node passes times as floating-point seconds, which resolve a quarter of a microsecond.

import { futimesSync, utimesSync } from 'node:fs'
import { lutimes, utimes, type FileHandle } from 'node:fs/promises'
import type { FileTime } from '../../protocol/rules/jobs/file-attributes.ts'
import { addon } from './addon.ts'

const flags = { isAsync: 1, ofLink: 2 }

/** Does nothing if the time is unknown. The access time defaults to the modification time. */
export function setFileTimeSync(
  target: string | Buffer | number,
  time: FileTime,
  accessedEpochMs?: number,
): void {
  if (time.modifiedEpochUs === undefined) return
  if (addon()?.setTimes(...exactArguments(target, time, accessedEpochMs), 0)) return
  const times = nearestTimes(time, accessedEpochMs)
  if (typeof target === 'number') futimesSync(target, ...times)
  else utimesSync(target, ...times)
}

export async function setLinkTime(path: string, time: FileTime, accessedEpochMs?: number) {
  if (time.modifiedEpochUs === undefined) return
  const exact = exactArguments(path, time, accessedEpochMs)
  if (await addon()?.setTimes(...exact, flags.isAsync | flags.ofLink)) return
  await lutimes(path, ...nearestTimes(time, accessedEpochMs))
}

export async function setFileTime(
  target: string | FileHandle,
  time: FileTime,
  accessedEpochMs?: number,
): Promise<void> {
  if (time.modifiedEpochUs === undefined) return
  const file = typeof target === 'string' ? target : target.fd
  if (await addon()?.setTimes(...exactArguments(file, time, accessedEpochMs), flags.isAsync)) return
  const times = nearestTimes(time, accessedEpochMs)
  await (typeof target === 'string' ? utimes(target, ...times) : target.utimes(...times))
}

/** After a failure, Node repeats the call, and so throws its usual error. */
function exactArguments(
  target: string | Buffer | number,
  { modifiedEpochUs = 0, modifiedExtraNs = 0 }: FileTime,
  accessedEpochMs: number | undefined,
) {
  const modifiedNs = BigInt(modifiedEpochUs) * 1_000n + BigInt(modifiedExtraNs)
  const accessedNs =
    accessedEpochMs === undefined ? modifiedNs : BigInt(Math.round(accessedEpochMs)) * 1_000_000n
  const file = typeof target === 'string' ? Buffer.from(target) : target
  return [file, accessedNs, modifiedNs] as const
}

/** Half a microsecond more prevents rounding down. Whole seconds need none. */
function nearestTimes({ modifiedEpochUs = 0 }: FileTime, accessedEpochMs: number | undefined) {
  const digits = String(modifiedEpochUs).padStart(7, '0')
  const modified = `${digits.slice(0, -6)}.${digits.slice(-6)}${modifiedEpochUs % 1e6 ? 5 : ''}`
  return [accessedEpochMs === undefined ? modified : accessedEpochMs / 1_000, modified] as const
}

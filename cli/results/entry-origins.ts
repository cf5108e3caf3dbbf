// [HOST-21] Traces an entry that a task has left back through its renames, to the call that created it.
// The record has only the first occurrence of a line, so a loop appears as its first round.

import type { FileUses } from '../../protocol/rules/jobs/data/file-uses.ts'
import { crossedPaths, modeFlags, numberedParts } from '../../protocol/rules/jobs/data/lookups.ts'
import { ancestorsOf } from '../../protocol/rules/jobs/roots.ts'

export interface Origin {
  /** The local path at which the entry was created or sent. */
  readonly location: string
  /** The mode that its creation asked for. Absent for the usual mode at a path without an earlier entry. */
  readonly requested?: number
  /** The `modeFlags` of its creation and of all later changes. */
  readonly flags: number
  /** The task has put another entry at that path. */
  readonly isPathReused: boolean
}

/** A rename or link to a path from `source`, or else a `mode` line. */
interface Event {
  readonly position: number
  readonly source?: string
  readonly bits: number
}

export function openOrigins(uses: FileUses): (location: string) => Origin {
  const events = new Map<string, Event[]>()
  for (const line of uses.paths) {
    const [moved, mode] = [uses.positionOf(line, 'moved'), uses.positionOf(line, 'mode')]
    if (moved >= 0) {
      const [source, target] = crossedPaths(line)
      events.getOrInsert(target, []).push({ position: moved, source, bits: 0 })
    } else if (mode >= 0) {
      const [bits, path] = numberedParts(line)
      events.getOrInsert(path, []).push({ position: mode, bits })
    }
  }
  const trace = (location: string, end: number, later: number): Origin => {
    let flags = later
    const above = ancestorsOf(location).flatMap((directory) =>
      (events.get(directory) ?? []).flatMap(({ source, ...event }) =>
        source === undefined ? [] : { ...event, source: source + location.slice(directory.length) },
      ),
    )
    const all = [...(events.get(location) ?? []), ...above]
    const isPathReused = all.some((one) => one.position > end && !(one.bits & modeFlags.isSet))
    for (const { position, source, bits } of all.toSorted((a, b) => b.position - a.position)) {
      if (position >= end) continue
      if (source !== undefined) return step(source, position, flags)
      flags |= bits & ~0o777
      if (!(bits & modeFlags.isSet))
        return { location, requested: bits & 0o777, flags, isPathReused }
    }
    return { location, flags, isPathReused }
  }
  let steps = 0
  // A longer chain has an unknown mode.
  const step: typeof trace = (location, end, flags) =>
    ++steps < 1_000
      ? trace(location, end, flags)
      : trace(location, 0, flags | modeFlags.isSet | modeFlags.mayBeCopied)
  return (location) => {
    steps = 0
    return trace(location, Infinity, 0)
  }
}

// Identifies the versions of the files in a layer, without reading them.

import type { BigIntStats } from 'node:fs'

/** A file modified more recently could change again within the same file system timestamp. */
export const quietMs = 2_000
/** Python adds files here whenever it first imports a module, and checks them against their source. */
export const bytecodeCache = /\/__pycache__(\/[^/]+\.pyc)?$/

/**
 * Identifies a file's content, provided that the file `isQuiet`. A program can restore the size and
 * the modification time, but not the change time.
 */
export function fileVersion({ ino, size, mtimeNs, ctimeNs }: BigIntStats): string {
  return `${ino}|${size}|${mtimeNs}|${ctimeNs}`
}

export function changedEpochMsOf({ mtimeMs, ctimeMs }: BigIntStats): number {
  return Number(mtimeMs > ctimeMs ? mtimeMs : ctimeMs)
}

/** Returns whether what is read from now on may be cached under the file's version. */
export function isQuiet(changedEpochMs: number, nowEpochMs: number): boolean {
  return changedEpochMs + quietMs <= nowEpochMs
}

/** @param target that of a symbolic link, or '' */
export function entryVersion(status: BigIntStats, target: string): string {
  // The time of a directory changes with every temporary file.
  return `${status.mode} ${status.isDirectory() ? '' : `${fileVersion(status)} ${target}`}`
}

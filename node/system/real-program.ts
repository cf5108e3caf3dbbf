// Distinguishes a scheduler's command from a wrapper that `gridnode compat` has created.

import { accessSync, closeSync, constants, openSync, readSync, statSync } from 'node:fs'

/** Wrappers are stored in users' directories with this exact line, so it must not change. */
export const wrapperMark = '# Made by gridnode compat.'

export function isRealProgram(path: string): boolean {
  try {
    if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return false
    accessSync(path, constants.X_OK)
  } catch {
    return false
  }
  return !startOf(path)?.includes(wrapperMark)
}

/** Returns the first bytes of a file, or undefined if it is unreadable. */
export function startOf(path: string): string | undefined {
  let file: number | undefined
  try {
    file = openSync(path, 'r')
    const bytes = Buffer.alloc(256)
    return bytes.toString('latin1', 0, readSync(file, bytes))
  } catch {
    return undefined
  } finally {
    if (file !== undefined) closeSync(file)
  }
}

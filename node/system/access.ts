// Tests the permissions of this process.

import { accessSync, constants } from 'node:fs'

const modes = { read: constants.R_OK, write: constants.W_OK, execute: constants.X_OK }

export function mayAccess(path: string, ...uses: readonly (keyof typeof modes)[]): boolean {
  try {
    accessSync(
      path,
      uses.reduce((all, use) => all | modes[use], 0),
    )
    return true
  } catch {
    return false
  }
}

// Recognizes a data directory by its config file.

import { lstatSync } from 'node:fs'
import { join } from 'node:path'

/** Does not follow a link, because users may have no access to its target. */
export function hasConfig(directory: string): boolean {
  try {
    lstatSync(join(directory, 'gridnode.toml'))
    return true
  } catch {
    return false
  }
}

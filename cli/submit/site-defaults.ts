// Reads the default job options that the administrator has set in the site's data directory.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { readSiteDefaults, siteDefaultsFile } from '../../protocol/scripts/site-defaults.ts'
import { blockedDirectory, explainReadDenial } from '../base/denied.ts'
import { failure } from '../base/failure.ts'

export function siteDefaults(directory: string): JobOptions {
  const path = join(directory, siteDefaultsFile)
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    // If the user cannot enter the data directory, the first request to the daemon reports that.
    if (code === 'ENOENT' || code === 'ENOTDIR' || blockedDirectory(path) !== undefined) return {}
    throw failure(
      'bad_defaults',
      code === 'EACCES' ? explainReadDenial(path) : `${path}: ${message}`,
    )
  }
  const read = readSiteDefaults(text)
  if (read.ok) return read.value
  throw failure('bad_defaults', `${path}:\n  ${read.refusal}`)
}

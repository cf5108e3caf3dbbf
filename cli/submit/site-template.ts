// Finds a script that the site offers to everybody, by its name.

import { accessSync, constants, readdirSync } from 'node:fs'
import { join } from 'node:path'
import {
  templateFile,
  templateNames,
  templatesDirectory,
} from '../../protocol/scripts/site-templates.ts'
import { whyUnreadable } from '../base/denied.ts'
import { failure, usageFailure } from '../base/failure.ts'

/** @throws a usage failure that names those that there are */
export function siteTemplate(siteDirectory: string, name: string): string {
  const folder = join(siteDirectory, templatesDirectory)
  const file = templateFile(name)
  if (file !== undefined && isPresent(join(folder, file))) return join(folder, file)
  const names = isPresent(folder) ? templateNames(readdirSync(folder)) : []
  throw usageFailure(
    `this site has no template '${name}'; ` +
      (names.length === 0 ? `it has none in ${folder}` : `it has ${names.join(', ')}`),
  )
}

/** @throws if the user may not read it */
function isPresent(path: string): boolean {
  try {
    accessSync(path, constants.R_OK)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') return false
    throw failure('unreadable', whyUnreadable(path))
  }
}

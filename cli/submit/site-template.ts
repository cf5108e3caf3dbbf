// Finds one of the site's job templates by name.

import { accessSync, constants, readdirSync } from 'node:fs'
import { join } from 'node:path'
import {
  templateFile,
  templateNames,
  templatesDirectory,
} from '../../protocol/scripts/site-templates.ts'
import { explainReadDenial } from '../base/denied.ts'
import { failure, usageFailure } from '../base/failure.ts'

/** @throws a usage failure that lists the available templates */
export function siteTemplate(siteDirectory: string, name: string): string {
  const directory = join(siteDirectory, templatesDirectory)
  const file = templateFile(name)
  if (file !== undefined && isPresent(join(directory, file))) return join(directory, file)
  const names = isPresent(directory) ? templateNames(readdirSync(directory)) : []
  throw usageFailure(
    `template '${name}' not found; ` +
      (names.length === 0
        ? `there are no templates in ${directory}`
        : `available templates: ${names.join(', ')}`),
  )
}

/** @throws if the user does not have read permission */
function isPresent(path: string): boolean {
  try {
    accessSync(path, constants.R_OK)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') return false
    throw failure('unreadable', explainReadDenial(path))
  }
}

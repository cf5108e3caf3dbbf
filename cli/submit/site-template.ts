// Finds one of the site's job templates by name.

import { accessSync, constants, readdirSync } from 'node:fs'
import { join } from 'node:path'
import {
  templateFile,
  templateNames,
  templatesDirectory,
} from '../../protocol/scripts/site-templates.ts'
import type { Context } from '../base/command.ts'
import { explainReadDenial } from '../base/denied.ts'
import { CommandFailure, failure, usageFailure } from '../base/failure.ts'

/**
 * Returns the template's path or, at a remote site, its file name and text.
 *
 * @throws a usage failure that lists the available templates
 */
export async function siteTemplate(
  context: Context,
  name: string,
): Promise<{ readonly file: string; readonly text?: string }> {
  const client = context.client()
  if (client.remote) {
    try {
      const { fileName, script } = await client.call('GET /v1/view/template', { query: { name } })
      return { file: fileName, text: script }
    } catch (error) {
      const code = error instanceof CommandFailure && error.code
      if (code !== 'not_found' && code !== 'malformed') throw error
      const { site: names } = await client.call('GET /v1/view/templates')
      throw notFound(name, names, `at ${client.remote.site}`)
    }
  }
  const directory = join(context.directory, templatesDirectory)
  const file = templateFile(name)
  if (file !== undefined && isPresent(join(directory, file))) return { file: join(directory, file) }
  const names = isPresent(directory) ? templateNames(readdirSync(directory)) : []
  throw notFound(name, names, `in ${directory}`)
}

function notFound(name: string, names: readonly string[], where: string): CommandFailure {
  return usageFailure(
    `template '${name}' not found; ` +
      (names.length === 0
        ? `there are no templates ${where}`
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

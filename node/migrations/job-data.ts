// Finds the directories in which a site left its job data. They may differ from the configured ones,
// because the daemon moves job data only after the migration.

import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { configFileName, readConfig } from '../config/config.ts'
import { ignoreAbsent } from '../system/failure.ts'

interface Places {
  readonly chunks: readonly { readonly path: string }[]
  readonly jobs: { readonly path: string }
}

/** Returns several directories if a move of the spool was interrupted. */
export async function spoolDirectories(directory: string): Promise<string[]> {
  const chunks = (await placesIn(directory))?.chunks ?? [{ path: 'chunks' }]
  return chunks.map(({ path }) => resolve(directory, path))
}

/** Returns undefined for an empty directory, into which a backup is restored. */
export async function jobsDirectory(directory: string): Promise<string | undefined> {
  const [places, config] = [await placesIn(directory), join(directory, configFileName)]
  if (places) return resolve(directory, places.jobs.path)
  return existsSync(config) ? resolve(directory, readConfig(config).staging.jobs) : undefined
}

async function placesIn(directory: string): Promise<Places | undefined> {
  const text = await readFile(join(directory, 'job-data.json'), 'utf8').catch(ignoreAbsent)
  return text === undefined ? undefined : (JSON.parse(text) as Places)
}

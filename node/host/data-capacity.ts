// Observes what this site can offer for the data of jobs: the cache, the image runtime and the
// directories of the data sets.

import { stat } from 'node:fs/promises'
import type { DataCapacity } from '../../protocol/rules/market/site-data.ts'
import type { DataConfig } from '../config/data.ts'
import { codeOf, messageOf } from '../system/failure.ts'

export interface DataObservation {
  readonly config: DataConfig
  readonly cache: { readonly bytesMax: number; readonly keptSinceEpochMs?: number }
  /** `problem` explains why the configured runtime cannot be used. */
  readonly images: {
    readonly support: DataCapacity['images']
    readonly problem?: string | undefined
  }
}

export async function dataCapacityOf({
  config,
  cache,
  images,
}: DataObservation): Promise<DataCapacity> {
  const checked = await Promise.all(
    [...config.datasets].map(async ([name, { path }]) => ({
      name,
      path,
      error: await directoryError(path),
    })),
  )
  const missing = checked.filter(({ error }) => error !== undefined)
  return {
    cacheBytesMax: cache.bytesMax,
    ...(cache.keptSinceEpochMs !== undefined && { keptSinceEpochMs: cache.keptSinceEpochMs }),
    images: images.support,
    missingDatasets: missing.map(({ name }) => name),
    problems: [
      ...(images.problem === undefined ? [] : [images.problem]),
      ...missing.map(
        ({ name, path, error }) => `data set ${name} is not offered: ${path} ${error}`,
      ),
    ],
  }
}

async function directoryError(path: string): Promise<string | undefined> {
  try {
    return (await stat(path)).isDirectory() ? undefined : 'is not a directory'
  } catch (error) {
    return codeOf(error) === 'ENOENT' ? 'does not exist' : `is inaccessible (${messageOf(error)})`
  }
}

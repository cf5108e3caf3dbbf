// [DATA-11] Resolves a path in a data set of this site.

import { access, constants, realpath } from 'node:fs/promises'
import { join } from 'node:path'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { DataConfig } from '../../config/data.ts'
import { DataError } from '../../data/interface.ts'
import { ignoring } from '../../system/failure.ts'

interface DatasetAccess {
  readonly datasets: DataConfig['datasets']
  /** The local site. */
  readonly site: string
  readonly home: string
}

/**
 * Returns the real paths of the data set and of the requested part. An error does not reveal
 * whether a path outside the data set exists, nor whether a restricted data set does.
 *
 * @throws DataError `gone`
 */
export async function resolveDataset(
  { datasets, site, home }: DatasetAccess,
  { name, subpath }: { readonly name: string; readonly subpath: string },
): Promise<{ readonly root: string; readonly path: string }> {
  const dataset = datasets.get(name)
  const isServed = dataset?.homes.length === 0 || dataset?.homes.some((one) => one === home)
  const root = dataset && isServed ? await resolved(dataset.path) : undefined
  if (root === undefined) throw new DataError('gone', `${site} has no data set ${name}`)
  const path = await resolved(join(root, subpath))
  if (path !== undefined && isInside(path, root)) return { root, path }
  const isSearchable = await access(root, constants.X_OK).then(
    () => true,
    () => false,
  )
  if (!isSearchable) {
    throw new DataError('gone', `${site} cannot read its data set ${name}: permission denied`)
  }
  throw new DataError('gone', `the data set ${name} of ${site} does not contain ${subpath}`)
}

function resolved(path: string): Promise<string | undefined> {
  return realpath(path).catch(ignoring('ENOENT', 'ENOTDIR', 'ELOOP', 'EACCES'))
}

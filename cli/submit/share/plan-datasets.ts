// [ROOT-8] Decides which data sets of the home a job uses at its hosts, instead of sending the files.

import type { SharePolicy } from '../../../protocol/api/quotes.ts'
import { datasetWord } from '../../../protocol/rules/jobs/platform/job-platform.ts'
import { isInside, isMountPoint, layersMax } from '../../../protocol/rules/jobs/roots.ts'
import { resolveLinks } from '../local-paths.ts'
import { unlistedLayer } from './list-layer.ts'
import type { UsedPath } from './path-uses.ts'
import { isCovered, lacksRoot, type Dataset, type Draft } from './share-draft.ts'

export function datasetsOf({ datasets = [] }: SharePolicy): Dataset[] {
  return datasets
    .map((one) => {
      const { real, links } = resolveLinks(one.path)
      return { ...one, path: real, links }
    })
    .toSorted((a, b) => b.path.length - a.path.length)
}

/** Returns those that a host offers, and in which the job is not known to write. */
export function usableDatasets(draft: Draft, used: readonly UsedPath[]): Dataset[] {
  const changed = used.filter(
    ({ uses, certainty, isChanged }) => isChanged || (uses.has('write') && certainty === 'named'),
  )
  const written = [...changed, ...draft.listed.filter(({ isReadOnly }) => !isReadOnly)]
  const own = [draft.top, draft.rules.home, ...draft.noExport, ...written.map(({ path }) => path)]
  return (draft.datasets ?? []).filter(
    ({ path, hosts }) =>
      hosts.length > 0 &&
      isMountPoint(path) &&
      !lacksRoot(draft, path) &&
      !own.some((one) => isInside(one, path)),
  )
}

/** Adds the innermost data set that contains the path, and those with the links that lead to it. */
export function addDatasetsAt(draft: Draft, used: Pick<UsedPath, 'path' | 'links'>): void {
  for (const { path } of [used, ...used.links]) {
    const dataset = draft.usableDatasets.find((one) => isInside(path, one.path))
    if (dataset && !isCovered(draft, path) && draft.layers.length < layersMax)
      addDataset(draft, dataset)
  }
}

export function addDataset(draft: Draft, dataset: Dataset): void {
  const { path, name, version, hosts, links } = dataset
  if (draft.covered.has(path)) return
  const word = datasetWord(dataset)
  const label = `data set ${name} ${version} at ${hosts.join(', ')}`
  draft.layers.push({ ...unlistedLayer, path, label, key: word, dataset: word })
  draft.covered.add(path)
  draft.passedLinks.push(...links)
}

/** Returns whether a directory has a root of the job in it that a layer cannot contain. */
export function containsRoot({ covered, writable, layers }: Draft, path: string): boolean {
  const isDataset = (root: string): boolean =>
    layers.some((one) => one.dataset && one.path === root)
  return [...covered, ...writable].some((one) => isInside(one, path) && !isDataset(one))
}

// [SOFT-4] Asks the daemon for the layers of the wanted paths, and of the libraries that those need.

import { join } from 'node:path'
import type { RefusedLayer, SiteLayer } from '../../../../protocol/api/site-software.ts'
import { repositoryAt } from '../../../../protocol/rules/jobs/platform/cvmfs.ts'
import { isInside, layersMax, systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../../base/command.ts'
import { isWorldReadable, resolveLinks, type PassedLink } from '../../local-paths.ts'
import { isUnder, siteDirectoryOf, type Obstacle } from '../../share/share-draft.ts'
import { exists } from '../file-lookup.ts'
import { prefixOf, wanted, type Wanted } from './module-paths.ts'
import { describeSiteLayers } from './site-layers.ts'

export interface Exports {
  /** The real paths of `data.export_software`, and of the licensed modules. */
  readonly trees: readonly string[]
  readonly licensedPaths: readonly string[]
  readonly hasSystem: boolean
  /** The job's directory and the user's home directory, which no layer can contain. */
  readonly own: readonly string[]
  /** Whether the caller can wait for a large listing. */
  readonly waits: boolean
}

export interface Collected {
  readonly layers: SiteLayer[]
  readonly links: PassedLink[]
  /** The installations of the scheduler and of Apptainer, which the host replaces, and the CVMFS repositories. */
  readonly ofHost: Set<string>
  readonly repositories: Set<string>
  readonly obstacles: Obstacle[]
}

/** A module may name a whole database, which few of its jobs read. */
const optionalBytesMax = 4 * 2 ** 30
/** Leaves a part of the limit of [ROOT-2] for the user's own roots. */
const pathsLengthMax = 14_000

const refusalCodes = {
  not_exported: 'software_not_exported',
  licensed: 'software_licensed',
  unreadable: 'software_restricted',
  too_large: 'software_unpacked',
} as const satisfies Record<RefusedLayer['refusal'], string>

/** @throws CommandFailure `software_pending` */
export async function collectLayers(
  context: Context,
  first: readonly Wanted[],
  site: Exports,
): Promise<Collected> {
  const found: Collected = {
    layers: [],
    links: [],
    ofHost: new Set(),
    repositories: new Set(),
    obstacles: [],
  }
  const { layers, obstacles } = found
  const isSent = (path: string): boolean => layers.some((one) => sends(one, path))
  const refused = new Map<string, RefusedLayer>()
  const [all, expanded] = [[...first], new Map<SiteLayer, boolean>()]
  const userOf = (layer: SiteLayer) =>
    all.find(({ path, isRequired }) => isRequired && sends(layer, path))
  for (let count = 0; obstacles.length === 0; count = all.length) {
    for (const layer of layers) {
      const user = userOf(layer)
      if (expanded.get(layer) !== !!user) all.push(...neededBy(layer, user, site))
      expanded.set(layer, !!user)
    }
    const open = all.filter((one) => !isSent(one.path) && mayBeLayer(one, site, found, refused))
    const requests = outermost(open)
    const paths = [...layers, ...requests].map(({ path }) => path)
    if (paths.length > layersMax || paths.join('').length > pathsLengthMax) {
      const text = `its modules have ${paths.length} directories, which is more than a job can have`
      obstacles.push({ text, cause: { code: 'software_unpacked' } })
    }
    if (obstacles.length > 0 || (requests.length === 0 && all.length === count)) break
    for (const one of requests.length > 0
      ? await describeSiteLayers(context, requests, site)
      : []) {
      if ('refusal' in one) refused.set(one.path, one)
      else if (one.sizeBytes <= optionalBytesMax || userOf(one)) layers.push(one)
      else refused.set(one.path, { path: one.path, refusal: 'too_large', detail: 'is too large' })
    }
  }
  const names = new Set(all.flatMap(({ path, named }) => (isSent(path) ? named : [])))
  return {
    ...found,
    layers: layers.filter(
      (one) => !layers.some((other) => other !== one && sends(other, one.path)),
    ),
    links: [...names].flatMap((one) => resolveLinks(one).links),
  }
}

export function sends(
  { path: top, omitted }: Pick<SiteLayer, 'path' | 'omitted'>,
  path: string,
): boolean {
  return isInside(path, top) && !isUnder(path, omitted)
}

function neededBy(
  { needed, linked, content }: SiteLayer,
  user: Wanted | undefined,
  { trees }: Exports,
): Wanted[] {
  const of = (paths: readonly string[], isRequired: boolean): Wanted[] =>
    paths
      .filter(exists)
      .map((one) => wanted(one, { path: prefixOf(one, trees), isRequired, origin: user?.origin }))
  return content === 'installation' ? [...of(needed, !!user), ...of(linked, false)] : []
}

/** Records why a required path cannot be sent. */
function mayBeLayer(
  { path, named, content, isRequired, origin }: Wanted,
  site: Exports,
  found: Collected,
  refused: ReadonlyMap<string, RefusedLayer>,
): boolean {
  const stay = (
    code: NonNullable<Obstacle['cause']>['code'],
    detail: string,
    subject = path,
  ): false => {
    // [STAY-1] A path outside the site's trees may be a user's.
    const shown = isUnder(subject, site.trees) ? subject : siteDirectoryOf(subject)
    if (isRequired)
      found.obstacles.push({
        text: `${subject} ${detail}`,
        origin,
        cause:
          code === 'software_not_exported' && !shown
            ? { code: 'software_of_users' }
            : { code, subject: shown },
      })
    return false
  }
  const [refusal, repository] = [refused.get(path), repositoryAt(path)]
  // The daemon also calls a layer unreadable if packing it has failed.
  if (refusal?.refusal === 'unreadable' && isWorldReadable(path))
    return stay('software_unpacked', refusal.detail)
  if (refusal) return stay(refusalCodes[refusal.refusal], refusal.detail)
  if (content === 'system') return true
  if (site.own.some((one) => isInside(one, path))) return stay('other', "contains the job's files")
  if (isUnder(path, site.licensedPaths)) return stay('software_licensed', 'is licensed software')
  if (systemDirectories.test(path))
    return !site.hasSystem && stay('system', "is part of this site's system", named)
  if (repository && isRequired) found.repositories.add(repository)
  if (isOfHost(path)) found.ofHost.add(path)
  if (repository || found.ofHost.has(path)) return false
  return (
    isUnder(path, site.trees) ||
    stay('software_not_exported', 'is software that this site does not export')
  )
}

/** A wrapper named `sbatch` among other programs does not make their directory the scheduler's. */
function isOfHost(path: string): boolean {
  const has = (name: string): boolean => exists(join(path, name))
  if (has('conda-meta')) return false
  return [
    ['bin/sbatch', 'bin/scontrol'],
    ['bin/qsub', 'bin/qdel'],
    ['bin/bsub', 'bin/bkill'],
    ['libexec/apptainer'],
    ['libexec/singularity'],
  ].some((names) => names.every(has))
}

/** An inner path follows in the next round, if the outer one is refused or omits it. */
function outermost(open: readonly Wanted[]) {
  const byPath = Map.groupBy(open, ({ path }) => path)
  const paths = [...byPath.keys()]
  return [...byPath]
    .filter(([path]) => !paths.some((other) => other !== path && isInside(path, other)))
    .map(([path, same]) => ({
      path,
      content: same[0]!.content,
      changedEpochMs: Math.max(...same.map(({ changedEpochMs = 0 }) => changedEpochMs)),
    }))
}

// Decides which software and which read-only entries of `--share` become layers.

import { mayAccess } from '../../../node/system/access.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import { isInside, isMountPoint, layersMax } from '../../../protocol/rules/jobs/roots.ts'
import { isOwn, resolveLinks, statusOf } from '../local-paths.ts'
import { listLayer, type LayerRequest } from '../share/list-layer.ts'
import { usedPath, type UsedPath } from '../share/path-uses.ts'
import { addDataset, containsRoot } from '../share/plan-datasets.ts'
import {
  isCovered,
  isListed,
  isUnder,
  keepAtHome,
  lacksRoot,
  siteDirectoryOf,
  withhold,
  type Draft,
  type Obstacle,
} from '../share/share-draft.ts'
import type { Installation } from '../software/found-software.ts'
import { isEnvironment } from '../software/installation-above.ts'

type LayerRefusal = 'too_many' | 'too_large' | 'restricted'

/** At a site with less space, such a layer is refused with a reason, instead of being sent in part. */
const listedBytesMin = 32 * 2 ** 30

/** A layer is sent once and shared by all tasks, so it may be larger than the files that are copied. */
function layerBytesMax({ bytesMax, namedBytesMax, spoolBytesMax }: Draft): number {
  return Math.max(listedBytesMin, bytesMax, namedBytesMax ?? spoolBytesMax ?? 0)
}

/** [SPACE-3] Returns the limit for a path that `--share` does not list. */
function bytesMaxAt({ bytesMax, named, namedBytesMax = 0 }: Draft, path: string): number {
  return Math.max(bytesMax, named.has(path) ? namedBytesMax : 0)
}

const tooMany = `exceeds the ${layersMax} read-only paths that a job can send`
export const shareAdvice = 'if you may send it to other sites, add --share PATH,readonly'

/** Returns the further paths that the job needs: what links in layers lead to, and what is copied instead. */
export function addSoftware(draft: Draft, used: readonly UsedPath[]): UsedPath[] {
  const resolved = draft.software.installations.map((one) => ({
    ...one,
    ...resolveLinks(one.path),
  }))
  const writes = used.filter(({ uses, certainty }) => uses.has('write') && certainty === 'named')
  const further: UsedPath[] = []
  const omittedOf = (one: (typeof resolved)[number]): string[] =>
    one.omitted.map((name) => `${one.real}/${name}`)
  const handled: typeof resolved = []
  // Outer directories come first, so that a layer knows those that it contains.
  for (const one of resolved.toSorted((a, b) => a.real.length - b.real.length)) {
    const { real: path, kind: label, origin } = one
    draft.passedLinks.push(...one.links)
    const outer = handled.findLast(({ real }) => isInside(path, real))
    if (!isMountPoint(path) || (outer && !isUnder(path, omittedOf(outer)))) continue
    if (draft.layers.some((layer) => layer.dataset && isInside(path, layer.path))) continue
    handled.push(one)
    const isWritten = writes.some((write) => isInside(write.path, path))
    const problem = problemOf(draft, one, { path, isWritten })
    if (problem === 'copy') further.push(usedPath(path, 'read', 'named', origin))
    else if (problem) {
      const advice = problem.kind === 'site_software' ? shareAdvice : undefined
      withhold(draft, path, problem.kind, {
        text: `${path} ${problem.text}`,
        origin,
        ...(advice && { advice }),
        ...(problem.cause && { cause: problem.cause }),
      })
    } else {
      const omitted = omittedOf(one)
      const nested = resolved.map(({ real }) => real).filter((real) => isUnder(real, omitted))
      const bytesMax = layerBytesMax(draft)
      const linked = addLayer(draft, { path, label, isSoftware: true, omitted, nested, bytesMax })
      if (Array.isArray(linked)) further.push(...linked)
      else if (statusOf(path))
        withhold(draft, path, 'too_large', { ...tooLarge(draft, path, bytesMax), origin })
    }
  }
  return further
}

function problemOf(
  draft: Draft,
  { isPortable, kind }: Installation,
  { path, isWritten }: { readonly path: string; readonly isWritten: boolean },
):
  | 'copy'
  | ({ readonly kind: 'site_software' | 'other' } & Pick<Obstacle, 'text' | 'cause'>)
  | undefined {
  const { top, rules, noExport, exportedSoftware } = draft
  const noun = `${/^([aeio]|R )/.test(kind) ? 'an' : 'a'} ${kind}`
  const isUsers = isOwn(statusOf(path)) || mayAccess(path, 'write')
  const mayLeave = isUsers || isPortable || isListed(draft, path) || isUnder(path, exportedSoftware)
  if (!isUsers && (!mayLeave || isUnder(path, noExport))) {
    // A colleague's account cannot be distinguished from one that installs the site's software.
    const mayBeColleagues = !mayLeave && isEnvironment(path) && statusOf(path)?.uid !== 0
    return {
      kind: 'site_software',
      text: mayBeColleagues ? `is ${noun} of another user` : 'is software of this site',
      cause: siteDirectoryOf(path)
        ? { code: 'software_not_exported', subject: path }
        : { code: 'software_of_users' },
    }
  }
  if (rules.isIgnored(path))
    return { kind: 'other', text: `is ${noun} that .gridnodeignore excludes` }
  if (isInside(top, path) || isInside(rules.home, path)) return 'copy'
  if (lacksRoot(draft, path)) {
    return isInside(path, top)
      ? 'copy'
      : { kind: 'site_software', text: `is ${noun} that is not sent` }
  }
  // A file of an environment is listed to permit its credentials.
  const isOpened = draft.listed.some(
    (one) =>
      !one.isReadOnly &&
      one.path.startsWith(`${path}/`) &&
      (!isEnvironment(path) || statusOf(one.path)?.isDirectory()),
  )
  if (isOpened && isUsers) return 'copy'
  if (!isWritten && draft.layers.length < layersMax) return undefined
  const text = isWritten ? `is ${noun} that the job changes` : tooMany
  return isEnvironment(path) ? { kind: 'other', text } : 'copy'
}

/** Of a read-only entry that is too large for a layer, only what the job names is sent. */
export function addListedLayers(draft: Draft): UsedPath[] {
  return draft.listed
    .filter(({ isReadOnly }) => isReadOnly)
    .toSorted((a, b) => a.path.length - b.path.length)
    .flatMap(({ path }) => {
      const containsOther = containsRoot(draft, path) || isInside(draft.rules.home, path)
      if (isCovered(draft, path)) return []
      if ([draft.top, draft.rules.home].some((one) => isInside(one, path))) {
        const text = `--share ${path},readonly sends only the files that the job names, because the job writes below it`
        draft.warnings.push({ text, advice: 'list the directories in it instead' })
      }
      // The cache is open to the host's users who learn a name.
      if (draft.noExport.some((one) => isInside(one, path) || isInside(path, one)))
        return usedPath(path, 'read', 'named')

      if (containsOther || draft.isConfined) return usedPath(path, 'read', 'linked')
      const bytesMax = layerBytesMax(draft)
      const request = { path, label: '', isSoftware: false, omitted: [], nested: [], bytesMax }
      const linked = addLayer(draft, request)
      if (Array.isArray(linked)) return linked
      draft.selection.withheld.push(path)
      return []
    })
}

/** [SPACE-3] Adds a layer within the limit that applies to it, and queues what its links lead to. */
export function addDataLayer(
  draft: Draft,
  path: string,
  queue: UsedPath[],
): 'added' | LayerRefusal {
  const isNamed = (one: string): boolean => draft.named.has(one) || isListed(draft, one)
  const sent = draft.layers
    .filter((one) => !one.isSoftware && (isNamed(path) || !isNamed(one.path)))
    .reduce((sum, one) => sum + one.sizeBytes, 0)
  const bytesMax = isListed(draft, path) ? Infinity : bytesMaxAt(draft, path) - sent
  const request = { path, label: '', isSoftware: false, omitted: [], nested: [], bytesMax }
  const linked = addLayer(draft, request)
  if (!Array.isArray(linked)) return linked
  queue.push(...linked)
  return 'added'
}

/** Explains why another user's path is not sent. Without a refusal, the path itself is restricted. */
export function foreignObstacle(draft: Draft, path: string, refusal?: LayerRefusal): Obstacle {
  if (refusal === 'too_large') return { ...tooLarge(draft, path), cause: { code: refusal } }
  if (refusal === 'too_many') {
    return {
      text: `${path} ${tooMany}`,
      advice: 'list a directory that contains several with --share PATH,readonly',
    }
  }
  const text = `${path} belongs to another user and is not ${refusal ? 'entirely ' : ''}world-readable`
  return { text, advice: shareAdvice }
}

/** Returns what the layer's links lead to, or why the path cannot be a layer. */
function addLayer(draft: Draft, request: LayerRequest): UsedPath[] | LayerRefusal {
  const datasets = draft.usableDatasets.filter(
    ({ path }) =>
      path.startsWith(`${request.path}/`) &&
      !request.isSoftware &&
      !draft.rules.isIgnored(path, true),
  )
  const nested = [...request.nested, ...datasets.map(({ path }) => path)]
  if (draft.layers.length + datasets.length >= layersMax) return 'too_many'
  const layer = isMountPoint(request.path) && listLayer({ ...request, nested }, draft.rules)
  if (!layer) return 'too_large'
  if (layer.isRestricted && !layer.isSoftware && !isListed(draft, layer.path)) return 'restricted'
  for (const path of layer.exposed) {
    keepAtHome(draft, {
      text: `${path} may contain credentials, and is part of the ${layer.label}`,
      advice: 'remove them, or permit the file with --share FILE',
    })
  }
  for (const dataset of datasets) addDataset(draft, dataset)
  draft.layers.push(layer)
  draft.covered.add(layer.path)
  return layer.linked.map((path) => usedPath(path, 'read', 'linked'))
}

/** Advises only what can succeed. The size of a directory is unknown, so the advice states the limit. */
export function tooLarge(draft: Draft, path: string, bytesMax = bytesMaxAt(draft, path)): Obstacle {
  const { spoolBytesMax = Infinity } = draft
  const status = statusOf(path)
  const mayFit = bytesMax < spoolBytesMax && !(status?.isFile() && status.size > spoolBytesMax)
  const isReadOnly =
    bytesMax > draft.bytesMax ||
    draft.listed.some((one) => one.isReadOnly && isInside(path, one.path))
  const ways = [
    'list earlier results in .gridnoderesults',
    ...(mayFit && !isReadOnly ? ['share input data with --share PATH,readonly'] : []),
    ...(mayFit ? ['raise GRIDNODE_SHARE_BYTES'] : []),
    ...(spoolBytesMax === Infinity
      ? []
      : [
          `pass data beyond this site's limit of ${formatBytes(spoolBytesMax)} ` +
            '(staging.spool_max) by URL with --in',
        ]),
  ]
  return {
    largePath: path,
    text: `${path} does not fit into the ${formatBytes(bytesMax)} or the number of files that a job can send`,
    advice: `${ways.slice(0, -1).join(', ')}, or ${ways.at(-1)}`,
  }
}

// Decides which software and which read-only entries of `--share` become layers.

import { formatBytes } from '../../../protocol/base/units.ts'
import { isInside, isMountPoint, layersMax } from '../../../protocol/rules/jobs/roots.ts'
import { isOwn, mayAccess, resolveLinks, statusOf } from '../local-paths.ts'
import type { Installation } from '../software/found-software.ts'
import { isEnvironment } from '../software/installation-above.ts'
import { listLayer, type LayerRequest } from './list-layer.ts'
import { usedPath, type UsedPath } from './path-uses.ts'
import { addDataset, containsRoot } from './plan-datasets.ts'
import {
  isCovered,
  isListed,
  isUnder,
  keepAtHome,
  lacksRoot,
  withhold,
  type Draft,
  type Obstacle,
} from './share-draft.ts'

/** At a site with less space, such a layer is refused with a reason, instead of being sent in part. */
const listedBytesMin = 32 * 2 ** 30

/** A layer is sent once and shared by all tasks, so it may be larger than the files that are copied. */
export function layerBytesMax({ bytesMax, namedBytesMax, spoolBytesMax }: Draft): number {
  return Math.max(listedBytesMin, bytesMax, namedBytesMax ?? spoolBytesMax ?? 0)
}

/** [SPACE-3] Returns the limit for a path that `--share` does not list. */
export function bytesMaxAt({ bytesMax, named, namedBytesMax = 0 }: Draft, path: string): number {
  return Math.max(bytesMax, named.has(path) ? namedBytesMax : 0)
}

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
      if (linked) further.push(...linked)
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
    return {
      kind: 'site_software',
      text: 'is software of this site',
      cause: { code: 'software_not_exported', subject: path },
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
  if (!isWritten && draft.layers.length < layersMax) return undefined
  return isEnvironment(path) ? { kind: 'other', text: `is ${noun} that the job changes` } : 'copy'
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
      if (!linked) draft.selection.withheld.push(path)
      return linked ?? []
    })
}

/** Returns what the layer's links lead to, or undefined if the path cannot be a layer. */
export function addLayer(draft: Draft, request: LayerRequest): UsedPath[] | undefined {
  const datasets = draft.usableDatasets.filter(
    ({ path }) =>
      path.startsWith(`${request.path}/`) &&
      !request.isSoftware &&
      !draft.rules.isIgnored(path, true),
  )
  const nested = [...request.nested, ...datasets.map(({ path }) => path)]
  const isPossible = draft.layers.length + datasets.length < layersMax && isMountPoint(request.path)
  const layer = isPossible ? listLayer({ ...request, nested }, draft.rules) : undefined
  if (!layer) return undefined
  if (layer.isRestricted && !layer.isSoftware && !isListed(draft, layer.path)) return undefined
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

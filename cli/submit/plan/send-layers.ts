// Packs the layers of a job, and completes its roots and its platform with what packing finds.

import { compressionDivisor } from '../../../node/packing/archive-stream.ts'
import { binaryNeeds, joinedNeeds, readElf } from '../../../node/packing/elf.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import {
  archiveIdOf,
  archivePath,
  changesPaths,
  datasetIdOf,
  fileLayerIdOf,
  layerFilesPath,
  restOf,
  type Layer,
  type Roots,
} from '../../../protocol/rules/jobs/roots.ts'
import { withFacts, type JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import type { LiveLine } from '../../base/progress.ts'
import { totalBytes } from '../inputs.ts'
import { knownFiles, splitLayers, uploadFiles, type SplitLayer } from '../share/layer-files.ts'
import type { ListedLayer } from '../share/list-layer.ts'
import { knownArchive, uploadLayer, type PackedLayer, type Uploaded } from '../share/pack-layer.ts'
import { siteArchives } from '../software/site-layers/site-layers.ts'
import { checkSpoolLimit } from '../spool-limit.ts'
import type { JobShare } from './job-share.ts'

export interface SentLayers {
  readonly roots: Roots | undefined
  /** The files of the job's tree, whose chunks the daemon has. */
  readonly archives: readonly ManifestFile[]
  /** The estimated size of what a dry run has not packed or hashed. */
  readonly unpackedBytes: number
  readonly options: JobOptions
}

/**
 * @param line absent for a dry run, which packs and uploads nothing
 * @throws CommandFailure `bad_inputs`, before any packing, if the spool cannot hold the job's files
 */
export async function sendLayers(
  context: Context,
  planned: JobShare,
  line?: LiveLine,
): Promise<SentLayers> {
  const split = splitOf(planned)
  const own = split.filter(({ rest }) => !rest.site)
  const sizes = own.map(
    ({ rest, files }) =>
      (knownArchive(context, rest)?.sizeBytes ?? estimatedBytes(rest)) + totalBytes(files),
  )
  await checkSpoolLimit(
    context,
    sizes.reduce((sum, one) => sum + one, planned.draft.selection.bytes),
    own[sizes.indexOf(Math.max(...sizes))]?.rest.path,
  )
  const ofSite = await siteArchives(context, planned.layers, line)
  const packed: (PackedLayer | undefined)[] = []
  const [layers, archives]: [Layer[], ManifestFile[]] = [[], []]
  let unpackedBytes = 0
  for (const one of split) {
    const { rest } = one
    const { path, kind, site, dataset } = rest
    const archive =
      site || dataset
        ? ofSite.get(path)
        : await (line ? uploadLayer(context, rest, line) : knownArchive(context, rest))
    const files = await (line ? uploadFiles(context, one, line) : knownFiles(context, one))
    const fileBytes = totalBytes(line ? files : one.files)
    const bytes = (ofSite.get(path) ?? rest).diskBytes + fileBytes
    const layer = { path, kind, archive: idOf(rest, archive, files), bytes }
    packed.push(archive)
    layers.push(layer)
    archives.push(
      ...(archive ? treeFiles(rest.isRest ? restOf(layer) : layer, archive) : []),
      ...files.map((file) => ({ ...file, path: `${layerFilesPath(layer)}/${file.path}` })),
    )
    unpackedBytes += (archive ? 0 : estimatedBytes(rest)) + fileBytes - totalBytes(files)
  }
  const needs = joinedNeeds([
    ...planned.layers.map(
      (layer, at) => layer.site ?? packed[at] ?? binaryNeeds(layer.binaries.map(readElf)),
    ),
    binaryNeeds(planned.draft.software.programs.map(readElf)),
  ])
  const datasets = planned.layers.flatMap(({ dataset }) => dataset ?? [])
  const platform = {
    ...planned.options.platform,
    ...needs,
    ...(datasets.length > 0 && { datasets }),
  }
  const positions = planned.layers.flatMap(({ site }, at) => (site ? at : []))
  const siteSizes = new Map(
    positions.map((at) => [
      layers[at]!.archive,
      packed[at]?.sizeBytes ?? estimatedBytes(planned.layers[at]!),
    ]),
  )
  const bytes = siteSizes.values().reduce((sum, size) => sum + size, 0)
  const options =
    positions.length > 0
      ? withFacts(planned.options, { site_layers: { positions, bytes } })
      : planned.options
  return {
    roots: planned.roots && { ...planned.roots, layers },
    archives: [...new Map(archives.map((file) => [file.path, file])).values()],
    unpackedBytes,
    options: { ...options, ...(Object.keys(platform).length > 0 && { platform }) },
  }
}

function splitOf({ layers, draft: { selection } }: JobShare): SplitLayer[] {
  return splitLayers(layers, selection.files.size + selection.directories.size)
}

function idOf(layer: ListedLayer, archive: Uploaded | undefined, files: readonly ManifestFile[]) {
  if (layer.dataset) return datasetIdOf(layer.dataset)
  if (layer.isRest) return fileLayerIdOf(layer, files)
  return archive ? archiveIdOf(archive) : sha256Hex(layer.key)
}

function estimatedBytes({ sizeBytes, isSoftware }: ListedLayer): number {
  return Math.ceil(sizeBytes / (isSoftware ? compressionDivisor : 1))
}

function treeFiles(layer: { readonly archive: string }, packed: PackedLayer): ManifestFile[] {
  const file = (path: string, content: Uploaded | undefined): ManifestFile[] =>
    content ? [{ path, executable: 0, sizeBytes: content.sizeBytes, chunks: content.chunks }] : []
  const changes = (packed.changes ?? []).flatMap(({ base, changed, deleted }) => {
    const paths = changesPaths(layer, base)
    return [...file(paths.changed, changed), ...file(paths.deleted, deleted)]
  })
  return [...file(archivePath(layer), packed), ...changes]
}

/** Gives a script the `conda` and the PATH that a login would. Line numbers stay the same. */
export function withShellSetup({ script, roots, draft: { software } }: JobShare): string {
  const [first] = /^#!\s*(?:\S*\/env\s+)?\S*\b(?:ba|z)?sh\b.*\n/.exec(script) ?? []
  if (!roots || !software.needsShellSetup || first === undefined) return script
  return first + software.shellSetup.replaceAll('\n', '; ') + script.slice(first.length)
}

// Packs the layers of a job, and completes its roots and its platform with what packing finds.

import { compressionDivisor } from '../../../node/packing/archive-stream.ts'
import { binaryNeeds, joinedNeeds, readElf } from '../../../node/packing/elf.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import {
  siteBytesVariable,
  siteLayersVariable,
} from '../../../protocol/rules/jobs/platform/home-software.ts'
import {
  archiveIdOf,
  archivePath,
  changesPaths,
  type Layer,
  type Roots,
} from '../../../protocol/rules/jobs/roots.ts'
import {
  overrideJobOptions,
  type JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import type { LiveLine } from '../../base/progress.ts'
import { siteArchives } from '../home-software/site-layers.ts'
import { checkSpoolLimit } from '../spool-limit.ts'
import type { JobShare } from './job-share.ts'
import type { ListedLayer } from './list-layer.ts'
import { knownArchive, uploadLayer, type PackedLayer, type Uploaded } from './pack-layer.ts'

export interface SentLayers {
  readonly roots: Roots | undefined
  /** The files of the job's tree, whose chunks the daemon has. */
  readonly archives: readonly ManifestFile[]
  /** The estimated size of the archives that a dry run has not packed. */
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
  const own = planned.layers.filter(({ site }) => !site)
  const sizes = own.map((one) => knownArchive(context, one)?.sizeBytes ?? estimatedBytes(one))
  await checkSpoolLimit(
    context,
    sizes.reduce((sum, one) => sum + one, planned.draft.selection.bytes),
    own[sizes.indexOf(Math.max(...sizes))]?.path,
  )
  const ofSite = await siteArchives(context, planned.layers, line)
  const packed: (PackedLayer | undefined)[] = []
  for (const layer of planned.layers) {
    if (layer.site) packed.push(ofSite.get(layer.path))
    else
      packed.push(await (line ? uploadLayer(context, layer, line) : knownArchive(context, layer)))
  }
  const layers = planned.layers.map(({ path, kind, diskBytes, key }, at): Layer => {
    const archive = packed[at] ? archiveIdOf(packed[at]) : sha256Hex(key)
    return { path, kind, archive, bytes: ofSite.get(path)?.diskBytes ?? diskBytes }
  })
  const archives = packed.flatMap((one, at) => (one ? treeFiles(layers[at]!, one) : []))
  const needs = joinedNeeds([
    ...planned.layers.map(
      (layer, at) => layer.site ?? packed[at] ?? binaryNeeds(layer.binaries.map(readElf)),
    ),
    binaryNeeds(planned.draft.software.programs.map(readElf)),
  ])
  const platform = { ...planned.options.platform, ...needs }
  const unpacked = planned.layers.filter((_, at) => !packed[at])
  const positions = planned.layers.flatMap(({ site }, at) => (site ? at : []))
  const siteSizes = new Map(
    positions.map((at) => [
      layers[at]!.archive,
      packed[at]?.sizeBytes ?? estimatedBytes(planned.layers[at]!),
    ]),
  )
  const environment = [
    { name: siteLayersVariable, value: positions.join(',') },
    { name: siteBytesVariable, value: String([...siteSizes.values()].reduce((a, b) => a + b, 0)) },
  ]
  const options =
    positions.length > 0 ? overrideJobOptions(planned.options, { environment }) : planned.options
  return {
    roots: planned.roots && { ...planned.roots, layers },
    archives: [...new Map(archives.map((file) => [file.path, file])).values()],
    unpackedBytes: unpacked.reduce((sum, one) => sum + estimatedBytes(one), 0),
    options: { ...options, ...(Object.keys(platform).length > 0 && { platform }) },
  }
}

function estimatedBytes({ sizeBytes, isSoftware }: ListedLayer): number {
  return Math.ceil(sizeBytes / (isSoftware ? compressionDivisor : 1))
}

function treeFiles(layer: Layer, packed: PackedLayer): ManifestFile[] {
  const file = (path: string, content: Uploaded | undefined): ManifestFile[] =>
    content ? [{ path, executable: 0, sizeBytes: content.sizeBytes, chunks: content.chunks }] : []
  const changes = (packed.changes ?? []).flatMap(({ base, changed, deleted }) => {
    const paths = changesPaths(layer, base)
    return [...file(paths.changed, changed), ...file(paths.deleted, deleted)]
  })
  return [...file(archivePath(layer), packed), ...changes]
}

/** Defines `conda` for a script that expects it from `~/.bashrc`. Line numbers stay the same. */
export function withShellSetup({ script, roots, draft }: JobShare): string {
  const [first] = /^#!\s*(?:\S*\/env\s+)?\S*\b(?:ba|z)?sh\b.*\n/.exec(script) ?? []
  if (!roots || !draft.software.needsShellSetup || first === undefined) return script
  return `${first}. "$HOME/.bashrc"; ${script.slice(first.length)}`
}

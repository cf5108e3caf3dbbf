// Determines the initial files of a task's directory from its input tree. Pure.

import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import { lookupsPath } from '../../../protocol/rules/jobs/data/lookups.ts'
import { withTimesUpTo } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import {
  reservedName,
  withoutLinkCopies,
  type Manifest,
} from '../../../protocol/rules/jobs/manifest.ts'
import { streamNames } from '../../../protocol/rules/jobs/results.ts'
import { withOutsideInputs } from '../../staging/collect-outside.ts'
import { withMountPoints } from './mount-points.ts'

interface Inputs {
  readonly tranche: Pick<HostTranche, 'restarts'>
  readonly document: Pick<JobDocument, 'dialect' | 'environment' | 'seen_at' | 'roots'>
  readonly manifest: Manifest
  readonly isBatchHost?: boolean
}

export function initialFiles(inputs: Inputs, nowEpochMs: number): Manifest {
  const manifest = withOutsideInputs(
    withMountPoints(withoutLinkCopies(inputs.manifest), inputs.document),
    inputs.document,
    { hasOwnTmp: !inputs.isBatchHost },
  )
  const files = withTimesUpTo(manifest.files, nowEpochMs * 1_000)
  if (!inputs.tranche.restarts) return { ...manifest, files }
  // A checkpoint contains the streams of earlier runs, which this run appends to or replaces.
  const streams = truncatesStreams(inputs.document)
    ? []
    : files.filter(({ path }) => streamNames.includes(path))
  return {
    ...manifest,
    files: [
      ...files.filter(({ path }) => !streamNames.includes(path) && !path.startsWith(lookupsPath)),
      ...streams.map((file) => ({ ...file, path: `${reservedName}/${file.path}` })),
    ],
  }
}

/** Slurm truncates the output of a requeued job unless it has `--open-mode=append`. */
function truncatesStreams({ dialect, environment }: Inputs['document']): boolean {
  return (
    dialect === 'slurm' &&
    !environment.some(({ name, value }) => name === 'SLURM_OPEN_MODE' && value === 'a')
  )
}

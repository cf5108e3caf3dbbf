// [STAY-1] Classifies what a run at another site has lacked, without naming a file of its owner.

import { unloadedDirectory } from '../../../../protocol/rules/jobs/platform/home-software.ts'
import { refusedDirectory } from '../../../../protocol/rules/jobs/refused-commands.ts'
import { isInside, systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import type { StayCause } from '../../../../protocol/rules/jobs/stay-reasons.ts'
import { isUnder, siteDirectoryOf } from '../../../submit/share/share-draft.ts'
import { prefixOf } from '../../../submit/software/site-layers/module-paths.ts'
import { eventKinds, type Miss, type SentJob } from './find-misses.ts'
import { isSiteSoftware } from './system-files.ts'

export function missCause([first]: readonly Miss[], job: SentJob): StayCause {
  const isOfHost =
    first &&
    [
      'traced',
      'exhausted',
      'crossed',
      'unanswered',
      'attribute',
      'permitted',
      ...eventKinds,
    ].includes(first.kind)
  if (!first || isOfHost || isUnder(first.path, [unloadedDirectory, refusedDirectory]))
    return { code: 'failed_elsewhere' }
  const { kind, path } = first
  if (kind === 'read') return { code: 'changing_files' }
  if (kind === 'illegal') return { code: 'cpu' }
  const tree = job.record.snapshot?.software?.trees.find((one) => isInside(path, one))
  if (tree !== undefined) return { code: 'missed_software', subject: prefixOf(path, [tree]) }
  if (systemDirectories.test(path)) return { code: 'system' }
  return isSiteSoftware(path, { ...job, layers: [] })
    ? { code: 'missed_software', subject: siteDirectoryOf(path) }
    : { code: 'missed_file' }
}

// Formats the warnings of `fetch`: results that are incomplete, and local files that had the name of
// a result. They go to standard error, also with `--quiet` and `--json`.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { jobLabel, returnText } from '../../protocol/api/shown-state.ts'
import { plural } from '../../protocol/base/units.ts'
import { printable } from '../base/output.ts'
import type { Result } from './fetch-links.ts'

export interface Collisions {
  /** The local files that `--force` has overwritten. */
  readonly replaced?: readonly string[]
  /** The names under which results were saved because their own were in use. */
  readonly conflictCopies?: readonly string[]
}

const namedMax = 5

export function collisionsText({ replaced = [], conflictCopies = [] }: Collisions): string {
  return (
    listText(`note: overwrote ${plural(replaced.length, 'local file')}:`, replaced) +
    listText('warning: results whose names are in use were saved as', conflictCopies)
  )
}

export function omittedLinksText(omitted: readonly Result[], into: string): string {
  return listText(
    `the files are in ${into}, but symbolic links that may lead out of it are not downloaded:`,
    omitted.map(({ path, link }) => (link ? `${path} -> ${link}` : path)),
  ).trimEnd()
}

/** Returns '' if all tasks have succeeded. */
export function unfinishedText(job: JobDetail): string {
  const returned = returnText(job)
  if (returned)
    return `warning: these are not the final results of job ${jobLabel(job)}, which ${printable(returned)}\n`
  const { total, done, failed, cancelled } = job.tasks
  const counts = { unfinished: total - done - failed - cancelled, failed, cancelled }
  const parts = Object.entries(counts).flatMap(([state, count]) =>
    count > 0 ? `${plural(count, 'task')} ${state}` : [],
  )
  if (parts.length === 0) return ''
  return `warning: the results of job ${jobLabel(job)} may be incomplete: ${parts.join(', ')}\n`
}

function listText(start: string, paths: readonly string[]): string {
  if (paths.length === 0) return ''
  const more = paths.length > namedMax ? ', …' : ''
  return `${start} ${printable(paths.slice(0, namedMax).join(', '))}${more}\n`
}

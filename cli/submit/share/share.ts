// Defines the share of a job: which files its tasks see, and where their results may be written. It
// is stored with the job's record, for the rescan and the copy-back.

import { dirname } from 'node:path'
import type { ManifestLink } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { Layout, Roots } from '../../../protocol/rules/jobs/roots.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { PathRules } from './path-rules.ts'
import { isSentSetting } from './private-paths.ts'
import type { Part } from './select-files.ts'
import type { Supply } from './supply.ts'

/** All paths are absolute, without symbolic links. */
export interface Destination {
  /** The directory that is the root of the job's tree. */
  readonly root: string
  /** The directory whose pattern files apply: `root`, or one inside it. Default: `root`. */
  readonly top?: string
  /** The writable roots other than `root`, as the job document lists them. */
  readonly directories?: Roots['directories']
  /** The paths to which results return. Default: `root`. */
  readonly writable?: readonly string[]
  /** Layers and other mount points, which a task cannot change. */
  readonly covered?: readonly string[]
}

export interface Share extends Destination {
  readonly parts: readonly Part[]
  readonly bytesMax: number
  /** [SPACE-3] Named inputs that an earlier job may still create. */
  readonly awaited?: { readonly paths: readonly string[]; readonly bytesMax: number }
  /** [SUPPLY-1] Absent if tasks get all files at their start, as those do that can run only at the home. */
  readonly supply?: Supply
  /** Links in the roots that lead to the parts, and placeholders. */
  readonly links: readonly ManifestLink[]
  /** [HOST-17] Set if links keep their text: the links that tasks have outside the roots. */
  readonly outerLinks?: readonly ManifestLink[]
  /** The content of files that replace the user's own, by path. */
  readonly generated: readonly (readonly [path: string, text: string])[]
  /** [MISS-11] Set if tasks get the order of the sent directories: the layers that it includes. */
  readonly orderedLayers?: readonly string[]
  /** Set if they also get the names that are not sent: the job's directory, and those such as SCRATCH. */
  readonly naming?: { readonly directory: string; readonly storage: readonly string[] }
  /** No other task divides its work with this one, so a directory beyond the limit is omitted. */
  readonly mayLackOrder?: true
  /** [HOST-9] The compiled locales that travel with the job. */
  readonly locales?: readonly string[]
  /** The tasks inherit files that are not here yet, so they use the hosts' order for all. */
  readonly hasHostOrder?: true
  /** Output files that the scheduler would truncate. They are not sent. */
  readonly truncated?: readonly string[]
  /** Paths that a rescan must not add, because the job may leave the site. */
  readonly excluded: readonly string[]
  /** The paths that `#GRID --in` names, which a rescan keeps even if they look like credentials. */
  readonly declared?: readonly string[]
  /** [SUPPLY-10] Files with a copy of the user's variables, which are sent without them. */
  readonly emptied?: readonly string[]
}

export function destinationOf({
  root,
  top = root,
  directories = [],
  writable = [root],
  covered = [],
}: Destination): Destination {
  return { root, top, directories, writable, covered }
}

export function layoutOf({ root, directories = [] }: Destination): Layout {
  return { seen_at: root, roots: { directories } }
}

/**
 * Returns why a task's change to a path is not copied back, or undefined if it is. A host could
 * otherwise replace the user's programs and settings, or cause the next job to send it more files.
 */
export function protectionOf(
  { root, writable = [root], covered = [] }: Destination,
  rules: PathRules,
  path: string,
): 'ignored' | 'outside' | undefined {
  const { home } = rules
  const privacy = rules.privacyOf(path)
  const isSensitive = isHomeSetting(home, path)
  const isWritable = writable.some(
    (one) => isInside(path, one) && !(isSensitive && isInside(home, one)),
  )
  const isPersonal = rules
    .namesOf(path)
    .some((one) => one.startsWith(`${home}/.`) || dirname(one) === home)
  if (!isWritable || (privacy && isPersonal) || isSentSetting(rules, path)) return 'outside'
  if (covered.some((one) => isInside(path, one))) return 'outside'
  const isPatternFile = /\/\.gridnode(ignore|results)$/.test(path)
  return privacy === 'own_key' || isPatternFile || rules.isIgnored(path, false)
    ? 'ignored'
    : undefined
}

/** Returns whether the user's shell or programs may run what they find at this path. */
export function isHomeSetting(home: string, path: string): boolean {
  return path.startsWith(`${home}/.`) || isInside(path, `${home}/bin`)
}

// [MISS-8] Restates the lookups of a task of `gridnode submit` with the paths that its owner would have used.

import { dirname, resolve } from 'node:path'
import type { Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { statusOf } from '../../submit/local-paths.ts'
import type { Stored } from './fetched-jobs.ts'
import type { SentJob } from './misses/find-misses.ts'

const levelsMax = 3

export function atOwnPaths(entries: readonly Lookup[], job: Stored & SentJob): readonly Lookup[] {
  const moved = fromHostDirectory(entries, job.record.root)
  const isHomeTmp = entries.some(({ kind, path }) => kind === 'home' && resolve(path) === '/tmp')
  return isHomeTmp && job.avoidsTmp ? [...moved, ...fromTmp(moved, job)] : moved
}

/** A sandbox has /tmp as its home directory. Programs create their temporary files exclusively. */
function fromTmp(entries: readonly Lookup[], { record, rules }: SentJob): Lookup[] {
  const pathsOf = (wanted: Lookup['kind']): Set<string> =>
    new Set(entries.flatMap(({ kind, path }) => (kind === wanted ? path : [])))
  const [claimed, needed] = [pathsOf('claimed'), pathsOf('needed')]
  return entries.flatMap(({ kind, path }) => {
    if (!/^\/tmp\/[^.]/.test(path) || isInside(path, record.root) || claimed.has(path)) return []
    const own = rules.home + path.slice('/tmp'.length)
    const counts = ['missing', 'needed'].includes(kind)
      ? needed.has(path)
      : ['written', 'appended', 'deleted'].includes(kind) && statusOf(dirname(own))?.isDirectory()
    return counts ? { kind, path: own } : []
  })
}

/**
 * Restates the lookups of a task that ran in a directory of its host as those of a run in `root`.
 * A path above that directory may have been relative or absolute, so it counts as both.
 */
function fromHostDirectory(entries: readonly Lookup[], root: string): readonly Lookup[] {
  const directory = entries.find(({ kind }) => kind === 'directory')?.path
  if (directory === undefined) return entries
  return entries.flatMap((entry) => {
    const { kind, path } = entry
    let [from, to] = [directory, root]
    for (let level = 0; level <= levelsMax && kind !== 'home'; level++) {
      if (isInside(path, from)) {
        const rest = from === '/' ? path : path.slice(from.length)
        const own = { kind, path: to === '/' ? rest || to : to + rest }
        // The directory may also be the task's HOME.
        return level > 0 || kind === 'missing' || kind === 'needed' ? [own, entry] : [own]
      }
      ;[from, to] = [dirname(from), dirname(to)]
    }
    return [entry]
  })
}

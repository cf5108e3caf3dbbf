// Recognizes the files and directories that a task has moved. Groups do not travel with a job, so a
// moved entry would otherwise grant its group permissions to the user's primary group.

import type { Stats } from 'node:fs'
import { basename, dirname } from 'node:path'
import { attempt } from '../submit/local-paths.ts'
import type { Merge } from './merge-state.ts'
import { fileOf } from './tree-entries.ts'

/** Returns the status of the local original, by the new tree path. */
export function movedEntries({ sent, returned, local, tree }: Merge): ReadonlyMap<string, Stats> {
  const deleted = new Set(tree.changes?.deleted)
  const sources = new Map<string, string>()
  for (const path of deleted) {
    const digest = fileOf(sent.get(path))?.digest
    if (digest) sources.set(digest, path).set(`${digest}/${basename(path)}`, path)
  }
  const moved = new Map<string, Stats>()
  for (const [path, entry] of sources.size > 0 ? returned : []) {
    if (entry.kind !== 'file') continue
    const { digest, sizeBytes } = entry.file
    const renamed = sizeBytes > 0 ? sources.get(digest) : undefined
    let [from, to] = [sources.get(`${digest}/${basename(path)}`) ?? renamed ?? '', path]
    while (deleted.has(from) && returned.has(to) && !sent.has(to) && !moved.has(to)) {
      const status = attempt(() => local(from))?.status
      if (status) moved.set(to, status)
      if (basename(from) !== basename(to)) break
      ;[from, to] = [dirname(from), dirname(to)]
    }
  }
  return moved
}

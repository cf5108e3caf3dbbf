// [EXPORT-11] Finds the files of a layer that are hard links to files which must not leave.

import type { BigIntStats } from 'node:fs'
import { dirname } from 'node:path'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { entryAt, isListable, namesIn } from '../../packing/site-files.ts'
import { clock } from '../../system/clock.ts'
import { realPaths, type ExportRules } from './export-rules.ts'

interface Entry {
  readonly kind: string
  readonly source: string
  readonly status: BigIntStats
}

interface Closed {
  readonly key: string
  readonly epochMs: number
  /** For each inode with several names, whether all closed ones are in a conda prefix. */
  readonly inodes: Map<string, boolean>
  /** The devices on which the search was incomplete. */
  readonly unknown: Set<bigint>
}

const visitedMax = 2_000_000
const reuseMs = 60_000

/** The layers of a job are listed together, and licensed software can have a million files. */
let last: Closed | undefined

export function linksToClosedFiles(entries: readonly Entry[], rules: ExportRules): Set<Entry> {
  const linked = entries.filter(
    ({ kind, status }) => kind === 'file' && status.nlink > 1n && status.size > 0n,
  )
  const shared = [...Map.groupBy(linked, ({ status }) => inodeOf(status)).values()]
    .filter((all) => new Set(all.map(({ source }) => source)).size < all[0]!.status.nlink)
    .flat()
  if (shared.length === 0) return new Set()
  const { inodes, unknown } = closedFiles(shared, rules)
  const prefixes = new Map([['/', false]])
  const isInConda = (directory: string): boolean => {
    if (!prefixes.has(directory))
      prefixes.set(directory, !!entryAt(`${directory}/conda-meta`) || isInConda(dirname(directory)))
    return prefixes.get(directory)!
  }
  // conda links a package's files into every environment that has the package.
  return new Set(
    shared.filter(({ source, status }) => {
      const isOfConda = inodes.get(inodeOf(status))
      if (isOfConda === undefined && !unknown.has(status.dev)) return false
      return isOfConda === false || !isInConda(dirname(source))
    }),
  )
}

function closedFiles(shared: readonly Entry[], rules: ExportRules): Closed {
  const exported = realPaths(rules.exported)
  const tops = [
    ...rules.licensedPaths,
    ...realPaths(rules.noExport).filter((path) => exported.some((tree) => isInside(path, tree))),
  ]
  const devices = new Set(shared.map(({ status }) => status.dev))
  const [key, epochMs] = [[...tops, ...devices].join('\0'), clock.systemNow()]
  // A new link changes the time of its inode.
  const isCurrent = (since: number): boolean =>
    epochMs < since + reuseMs && shared.every(({ status }) => status.ctimeMs < since - 1_000)
  if (last?.key === key && isCurrent(last.epochMs)) return last
  const closed: Closed = { key, epochMs, inodes: new Map(), unknown: new Set() }
  let visited = 0
  const visit = (path: string, isInConda: boolean): void => {
    const status = entryAt(path)
    if (!status || !devices.has(status.dev)) return
    const inode = inodeOf(status)
    if (status.isFile() && status.nlink > 1n)
      closed.inodes.set(inode, isInConda && closed.inodes.get(inode) !== false)
    if (!status.isDirectory()) return
    if (visited > visitedMax || !isListable(path)) return void closed.unknown.add(status.dev)
    const names = namesIn(path)
    visited += names.length
    const isPrefix = isInConda || names.includes('conda-meta')
    for (const name of names) visit(`${path}/${name}`, isPrefix)
  }
  for (const top of tops) visit(top, false)
  return (last = closed)
}

function inodeOf({ dev, ino }: BigIntStats): string {
  return `${dev} ${ino}`
}

// Finds signs that the tasks of a batch job coordinate through files. At another site each task has
// its own copy of the directory, so it sees neither the locks nor the changes of running tasks.

import { closeSync, openSync, readSync } from 'node:fs'
import { basename, relative, resolve } from 'node:path'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Origin, Scan, ScannedCommand } from '../../../protocol/scripts/shell/scan-result.ts'
import { attempt, mayAccess, resolveLinks, statusOf } from '../local-paths.ts'
import { isUnder, keepAtHome, type Draft, type Obstacle } from './share-draft.ts'

const databaseName = /\.(db3?|sqlite3?)$/i
const databaseHeader = 'SQLite format 3\0'
const databasesOpenedMax = 32
const lockName = /(?<![bc])lock|\.lck|claim|mutex/i
/** The result of `mkdir` decides whether the task does the work. */
const claimingLine =
  /\b(if|until|while)\s+(!\s+)?mkdir\b|\bmkdir\b[^;&|]*(&\d)?\s*\|\|\s*(continue|exit 0)\b/

export function addCoordination(draft: Draft, { array }: JobOptions): void {
  if (draft.sends !== 'directory') return
  const hasSiblings = array !== undefined && rangesSize(array.tasks) > 1
  const isSerial = hasSiblings && array.atOnce === 1
  const isConcurrent = hasSiblings && !isSerial
  // A task that has run in place leaves no results that its successor could inherit elsewhere.
  if (isSerial && draft.mayRunInPlace)
    keepAtHome(draft, { text: 'each task may continue from the files of the previous one' })
  const sign =
    lockOf(draft, isConcurrent) ??
    (isConcurrent ? (rewriteOf(draft) ?? databaseOf(draft)) : undefined)
  if (!sign) return
  if (draft.mayRunInPlace) return keepAtHome(draft, sign)
  draft.warnings.push({
    ...sign,
    text: `${sign.text}, but each task has its own copy of the files`,
    ...(isConcurrent && { advice: 'to run the tasks in order, limit the array to one at a time' }),
  })
}

function lockOf(draft: Draft, isConcurrent: boolean): Obstacle | undefined {
  const { scan } = draft
  const isLock = (command: ScannedCommand): boolean => {
    const [program = '', ...args] = command.words
    const operands = args.filter((word) => !/^(-|\d+$)/.test(word))
    const isShared = (word: string): boolean =>
      word.startsWith('*') || isCopied(draft, resolve(command.directory ?? draft.top, word))
    // Without a name, flock(1) locks a descriptor.
    if (basename(program) === 'flock') return operands.length === 0 || isShared(operands[0]!)
    if (program !== 'mkdir' || args.some((word) => /^(-\w*p|--parents)/.test(word))) return false
    const isClaim = isConcurrent && claimingLine.test(textAt(scan, command))
    return operands.some((word) => isShared(word) && (isClaim || lockName.test(basename(word))))
  }
  const origin = [...scan.wrappers, ...scan.commands].find(isLock)
  return origin && { text: `the job uses ${basename(origin.words[0]!)} as a lock`, origin }
}

function rewriteOf(draft: Draft): Obstacle | undefined {
  const origin = draft.scan.rewritten.find(({ path }) => isCopied(draft, path))
  return origin && { text: `every task reads and rewrites ${shown(draft, origin.path)}`, origin }
}

function databaseOf(draft: Draft): Obstacle | undefined {
  const { scan, selection, top } = draft
  // A relative name of a file that does not exist yet is not among the scanned paths.
  const operands = scan.commands.flatMap(({ words, directory = top, file, line }) =>
    words
      .filter((word) => !word.includes('*'))
      .map((word) => ({ path: resolve(directory, word), file, line })),
  )
  const named = [...scan.paths, ...operands].filter(
    ({ path }) => databaseName.test(path) && isCopied(draft, path),
  )
  // Tools keep their caches in hidden directories.
  const beside = [...selection.files.keys()].filter(
    (path) => databaseName.test(path) && isInside(path, top) && !path.includes('/.', top.length),
  )
  const existing = [...named.map(({ path }) => path), ...beside]
    .slice(0, databasesOpenedMax)
    .find((path) => mayAccess(path, 'write') && isDatabase(path))
  const isCreated = ({ path, ...origin }: Origin & { readonly path: string }): boolean =>
    !statusOf(path) && /sqlite/i.test(path + textAt(scan, origin))
  const path = existing ?? named.find(isCreated)?.path
  if (path === undefined) return undefined
  const origin = named.find((one) => one.path === path)
  return { text: `the tasks may share the SQLite database ${shown(draft, path)}`, origin }
}

function isDatabase(path: string): boolean {
  if (!statusOf(path)?.isFile()) return false
  const header = Buffer.alloc(databaseHeader.length)
  attempt(() => {
    const descriptor = openSync(path, 'r')
    try {
      readSync(descriptor, header)
    } finally {
      closeSync(descriptor)
    }
  })
  return header.toString('latin1') === databaseHeader
}

/** Other paths, such as those in /tmp, are not shared between the nodes of a cluster either. */
function isCopied({ writable }: Draft, path: string): boolean {
  return isUnder(resolveLinks(path).real, [...writable])
}

function textAt({ scripts }: Scan, { file, line }: Origin): string {
  const lines = scripts.find((one) => one.file === file)?.lines
  return lines?.find((one) => one.line === line)?.text ?? ''
}

function shown({ top }: Draft, path: string): string {
  return isInside(path, top) ? relative(top, path) : path
}

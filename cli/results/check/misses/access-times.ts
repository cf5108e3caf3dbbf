// [HOST-18] Finds code that reads access times, which do not travel, and gives the inputs that a task
// has read the access times that they would have after a run in place.

import { closeSync, constants, openSync, readSync } from 'node:fs'
import { resolve } from 'node:path'
import { readUntimed } from '../../../../node/packing/untimed-reads.ts'
import type { Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { attempt, statusOf } from '../../../submit/local-paths.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import type { SentJob, TaskView } from './task-view.ts'

/** The recorder has the same names. It notes these programs only if they use access times. */
export const accessTimePrograms = /\/(find|stat|ls|du|tmpwatch|tmpreaper)$/

/** Follows the path of a source file, or the job's directory for its script, in a lookup. */
export const accessTimeSuffix = '/atime.'

/** The spellings of Python, R and Perl. */
const fieldUse = /\b(st_atime(_ns)?|getatime|ST_ATIME)\b|[\w)]\$atime\b|\b(if|unless)[ (]+-A [$_"']/
/** Elsewhere than at the start of a command, `test` often names a partition or a job. */
const testCommand = /(^|[;&|!(){`"']|\b(if|elif|then|else|do|while|until|command) |\/bin\/) ?test /
const newerTest = new RegExp(
  String.raw`(\[ |${testCommand.source})(((?! \]).){0,200}(-[ao] |&&|\|\||[!(]) ?)?-N `,
)
/** Such a text shows an option as `[ -N nodes ]`. */
const usageText = /usage:.{0,200}-N |^ ?(echo|printf) [^;&|`(]*$/i
const sourceNames = /\.(py|r|pl|sh)$/i
const sourcesMax = 200
const sourceBytesMax = 2 ** 20
/** With `relatime`, a read changes a more recent access time only if the file has changed since. */
const recentMs = 86_400_000
/** Some file systems keep this much data in the inode. */
const inlineBytesMax = 4_096

/** Code that only passes the time on to `utime` selects nothing by it. */
export function readsAccessTimes(source: string): boolean {
  return (
    (fieldUse.test(source) || /-N\s/.test(source)) &&
    source
      .split('\n')
      .some((line) => (fieldUse.test(line) || testsNewer(line)) && !/\butime\b|^\s*#/.test(line))
  )
}

function testsNewer(line: string): boolean {
  const words = line.replaceAll(/[ \t]+/g, ' ')
  return words.includes('-N ') && newerTest.test(words) && !usageText.test(words)
}

/** No system call shows which fields of a status a program uses. */
export function accessTimeLookups({ record, pathsOf, seen, mayRunInPlace }: TaskView): Lookup[] {
  if (!mayRunInPlace) return []
  const source = record.snapshot?.readsAccessTimes
    ? record.root
    : [...pathsOf('opened')]
        .filter((path) => sourceNames.test(path) && seen.has(path))
        .slice(0, sourcesMax)
        .find((path) => readsAccessTimes(sourceAt(path)))
  return source === undefined ? [] : [{ kind: 'attribute', path: source + accessTimeSuffix }]
}

function sourceAt(path: string): string {
  const status = statusOf(path)
  const isSource = status?.isFile() && status.size < sourceBytesMax
  return (isSource && attempt(() => readUntimed(path).toString('latin1'))) || ''
}

/**
 * A purge policy would otherwise delete inputs that jobs use daily at other sites. A read sets the
 * time as the file system's options demand, and unlike `utimes` it leaves the change time.
 */
export function markAsRead(
  entries: readonly Lookup[],
  record: SentJob['record'],
  nowEpochMs: number,
): void {
  const own = [record.root, ...(record.directories ?? []), ...(record.snapshot?.dataLayers ?? [])]
  const software = record.covered?.filter((one) => !own.includes(one)) ?? []
  for (const { kind, path: given } of entries) {
    const path = resolve(given)
    // Software has thousands of files, whose status would slow down the copy-back of each task.
    if (kind !== 'opened' || !isUnder(path, own) || isUnder(path, software)) continue
    const status = statusOf(path)
    if (!status?.isFile()) continue
    // A file without data blocks may be on tape, and a read would block the agent until its recall.
    if (status.blocks <= 1 && status.size > inlineBytesMax) continue
    if (status.atimeMs > Math.max(status.ctimeMs, nowEpochMs - recentMs)) continue
    // The file may be gone or unreadable by now, which changes no result.
    attempt(() => {
      using stack = new DisposableStack()
      const flags = constants.O_RDONLY | constants.O_NONBLOCK
      readSync(stack.adopt(openSync(path, flags), closeSync), Buffer.alloc(1))
    })
  }
}

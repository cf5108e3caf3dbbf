// Groups the failed tasks of a job by their cause and by the last line of their error output. The
// result quotes logs, so only callers that may read the job's logs may receive it.

import { buffer } from 'node:stream/consumers'
import type { FailureGroup, JobDetail, LogTail, TaskRow } from '../../../protocol/api/jobs.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { parseHash, type Hash, type JobId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { formatRanges, rangesOf } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { loadTree } from '../../staging/stored-tree.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { fileBytes } from './job-streams.ts'

const groupsMax = 10
const linesMax = 5
const lineBytesMax = 300
const tailBytes = 8_192
/** One request reads at most this much. Later requests continue from the cache. */
const readBytesMax = 64 * 2 ** 20
const manifestBytesPerFile = 200
const cachedMax = 4_096

/**
 * Keyed by the hash of a result tree, so an entry never becomes stale. The console polls open jobs.
 */
const cache = new BoundedMap<Hash, LogTail | undefined>(cachedMax)

/** Adds `failures` for the failed tasks among the job's rows, the largest group first. */
export async function withFailures<Detail extends JobDetail>(
  { tables, chunks }: { readonly tables: Tables; readonly chunks: ChunkStore },
  detail: Detail,
): Promise<Detail> {
  const groups = new Map<string, { rows: TaskRow[]; tail: LogTail | undefined }>()
  const budget = { bytes: readBytesMax }
  for (const row of detail.taskRows.filter(({ state }) => state === 'failed')) {
    const task = get(tables, 'homeTasks', taskKey(detail.job as JobId, row.task))
    const tree = parseHash(task?.report?.tree ?? '')
    // A damaged spool must not hide the job's status; `logs` reports the damage.
    const tail = tree && (await cachedTail(chunks, tree, budget).catch(() => undefined))
    // The last line of a task that was killed is arbitrary, and that of stdout is rarely an error.
    const line = row.reason === 'exit_code' && tail?.stream === 'stderr' ? tail.lines.at(-1) : ''
    const key = JSON.stringify([row.reason, row.detail, line])
    const group = groups.get(key)
    if (group) group.rows.push(row)
    else groups.set(key, { rows: [row], tail })
  }
  if (groups.size === 0) return detail
  const failures = [...groups.values()]
    .toSorted((a, b) => b.rows.length - a.rows.length)
    .slice(0, groupsMax)
    .map(({ rows, tail }): FailureGroup => ({
      tasks: formatRanges(rangesOf(rows.map(({ task }) => task))),
      count: rows.length,
      first: rows[0]!,
      ...(tail && { tail }),
    }))
  return { ...detail, failures }
}

async function cachedTail(
  store: ChunkStore,
  tree: Hash,
  budget: { bytes: number },
): Promise<LogTail | undefined> {
  if (cache.has(tree) || budget.bytes <= 0) return cache.get(tree)
  const { files } = (await loadTree(store, tree)).manifest
  budget.bytes -= files.length * manifestBytesPerFile
  let tail: LogTail | undefined
  // Job scripts often merge stderr into stdout.
  for (const stream of ['stderr', 'stdout'] as const) {
    const file = files.find(({ path }) => path === stream)
    if (!file || tail) continue
    budget.bytes -= Math.min(file.sizeBytes, limits.chunkBytes)
    const from = Math.max(0, file.sizeBytes - tailBytes)
    const lines = lastLinesOf((await buffer(fileBytes(store, file, from))).toString())
    if (lines.length > 0) tail = { stream, lines }
  }
  cache.set(tree, tail)
  return tail
}

/** Returns the last non-blank lines, without colors and overwritten progress bars. */
function lastLinesOf(text: string): string[] {
  return text
    .replace(/\u001b\[[0-9;]*[mK]/g, '')
    .split('\n')
    .map((line) => line.trimEnd().split('\r').at(-1)!.replaceAll('\t', '  '))
    .filter((line) => line !== '')
    .slice(-linesMax)
    .map((line) => (Buffer.byteLength(line) > lineBytesMax ? `${clip(line, lineBytesMax)}…` : line))
}

// [MISS-1] Combines the files that the recorders on a task's nodes have written into one record.
//
// Invariant: the record is complete only if every file was read to its end, and every line is valid.

import {
  isListing,
  lookupKinds,
  lookupsBytesMax,
  lookupsMax,
} from '../../../protocol/rules/jobs/data/lookups.ts'
import type { Workspace } from '../../staging/workspace.ts'

export const incompleteLine = 'incomplete /'
export const exhaustedLine = 'exhausted /'
/** [OUTSIDE-4] This file in `.gridnode` has content while a task waits. The recorder has the same name. */
export const waitingName = 'record-waiting'
/** The record of a task whose recorder had no space to start. */
const exhaustedLines = ['full /', exhaustedLine, incompleteLine]
/** The processes of a step repeat each other's lines. */
const readBytesMax = 512 * 2 ** 20
const pieceBytes = 2 ** 20
const lineBytesMax = 40_000
const nodesMax = 4_096
const validLine = new RegExp(`^(${lookupKinds.join('|')}) /[ -~]*$`)

/**
 * Returns the lines without repetitions, or none if the task has no record. Never rejects.
 *
 * @param earlier the lines of the runs from whose checkpoint the task has continued
 */
export async function readRecord(
  workspace: Pick<Workspace, 'peek'>,
  directory: string,
  earlier: readonly string[] = [],
): Promise<string[]> {
  const lines = new Set<string>()
  let [keptBytes, readBytes, costMs] = [0, 0, 0]
  let lacksHeader = false
  const add = (line: string): void => {
    const kind = validLine.exec(line)?.[1]
    if (kind === undefined) lines.add(incompleteLine)
    else if (kind === 'cost') costMs = Math.max(costMs, Number(line.slice('cost /'.length)) || 0)
    else if (lines.has(line)) {
      if (isListing(kind) && lines.delete(line)) lines.add(line)
    } else {
      keptBytes += line.length + 1
      // Four lines may be added at the end.
      const fits = keptBytes < lookupsBytesMax - 100 && lines.size < lookupsMax - 4
      lines.add(fits ? line : incompleteLine)
    }
  }
  /** Returns false if the file is absent or empty. */
  const addFile = async (name: string): Promise<boolean> => {
    let [offset, rest] = [0, '']
    for (let size = 1; offset < size;) {
      const read = await workspace.peek(directory, name, { offset, bytesMax: pieceBytes })
      if (offset === 0 && read.sizeBytes === 0) return false
      const found = (rest + Buffer.from(read.bytes).toString('latin1')).split('\n')
      rest = found.pop()!
      if (offset === 0 && found[0]?.startsWith('node ')) found.shift()
      else if (offset === 0) lacksHeader = true
      for (const line of found) add(line)
      readBytes += read.bytes.length
      if (read.bytes.length === 0 || rest.length > lineBytesMax || readBytes > readBytesMax)
        throw new Error('the record is damaged or too large')
      ;[offset, size] = [read.offset, read.sizeBytes]
    }
    if (rest !== '') add(incompleteLine)
    return true
  }
  const has = async (name: string): Promise<boolean> =>
    (await workspace.peek(directory, name, { offset: 0, bytesMax: 1 })).sizeBytes > 0
  for (const line of earlier) add(line)
  try {
    if (!(await addFile('lookups'))) return (await has('lookups-exhausted')) ? exhaustedLines : []
    for (let node = 1; node < nodesMax; node++) if (!(await addFile(`lookups.${node}`))) break
    const lacksMarker = !(await has('lookups-intact'))
    if (lacksMarker && (await has('lookups-exhausted'))) lines.add(exhaustedLine)
    if (lacksHeader || lacksMarker) add(incompleteLine)
  } catch {
    add(incompleteLine)
  }
  return [...lines, ...(costMs > 0 ? [`cost /${costMs}`] : [])]
}

export function recordBytes(lines: readonly string[]): Buffer {
  return Buffer.from([...lines, ''].join('\n'), 'latin1')
}

/** Omits an unfinished line. */
export function recordLines(bytes: Buffer): string[] {
  return bytes.toString('latin1').split('\n').slice(0, -1)
}

// Counts words locally to verify the results of the demo job.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { compareBytes } from '../../protocol/base/ids.ts'

export type Counts = ReadonlyMap<string, number>

/** Counts words as the job does: sequences of the letters a to z, ignoring case. */
function countWords(text: string): Counts {
  const counts = new Map<string, number>()
  for (const [word] of text.toLowerCase().matchAll(/[a-z]+/g)) {
    counts.set(word, (counts.get(word) ?? 0) + 1)
  }
  return counts
}

/** Parses the `N WORD` lines of a task's `counts.txt`. @throws if a line is malformed */
function readCounts(text: string, path: string): Counts {
  const counts = new Map<string, number>()
  for (const line of text.trimEnd().split('\n')) {
    const [, count, word = ''] = /^([1-9][0-9]{0,8}) ([a-z]+)$/.exec(line) ?? []
    if (count === undefined) throw new Error(`${path}: invalid word count '${line}'`)
    counts.set(word, Number(count))
  }
  return counts
}

export function merge(all: readonly Counts[]): Counts {
  const counts = new Map<string, number>()
  for (const [word, count] of all.flatMap((part) => [...part])) {
    counts.set(word, (counts.get(word) ?? 0) + count)
  }
  return counts
}

/** Sorts by descending frequency, then alphabetically. */
export function ranked(counts: Counts): (readonly [word: string, count: number])[] {
  return [...counts].sort(([a, countA], [b, countB]) => countB - countA || compareBytes(a, b))
}

export function total(counts: Counts): number {
  return [...counts.values()].reduce((sum, count) => sum + count, 0)
}

interface TextCount {
  readonly name: string
  readonly counts: Counts
}

/** Compares each task's result with a local count of its input. @throws if they differ */
export function checkResults(textsDirectory: string, resultsDirectory: string): TextCount[] {
  const names = readdirSync(textsDirectory).toSorted(compareBytes)
  return names.map((name, task) => {
    const local = countWords(readFileSync(join(textsDirectory, name), 'utf8'))
    const path = join(resultsDirectory, String(task), 'counts.txt')
    const counts = readCounts(readFileSync(path, 'utf8'), path)
    const words = new Set([...local.keys(), ...counts.keys()])
    for (const word of words) {
      const [expected, actual] = [local.get(word) ?? 0, counts.get(word) ?? 0]
      if (expected === actual) continue
      throw new Error(
        `task ${task} counted '${word}' ${actual} times in ${name}, expected ${expected}`,
      )
    }
    return { name, counts }
  })
}

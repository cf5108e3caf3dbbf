// Selects the test files of a run, their order, and which of them share a process. Markers in a
// file's opening comment control this:
//
//   // takes 80 s              the total duration; the longest files start first
//   // full suite only        plain `npm test` omits the file
//   // time limit: 60 s        when the file is killed as hung (default: 30 minutes)

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const suitePattern = 'test/**/*.test.ts'
const limitSecondsDefault = 1_800
const headLines = 20
/**
 * Small files in these directories share processes, because loading modules costs more than the
 * tests.
 */
const shared = new RegExp(
  `^test/(${[
    'protocol/(base|rules|scripts|accounting|machine)',
    'attacks',
    'cli/(accounting|commands|compat|submit)',
    'node/(ledger|staging|store|api|views|notify|users|monitoring|console|config|http)',
  ].join('|')})/`,
)
const sharedMax = 12

/** The work of one process: one file, or several small files from one directory. */
export interface Batch {
  readonly name: string
  readonly paths: readonly string[]
  readonly seconds: number
  readonly limitSeconds: number
}

export interface Plan {
  readonly batches: readonly Batch[]
  /** Files that only the full suite runs. */
  readonly leftOut: readonly string[]
}

interface TestFile {
  readonly path: string
  readonly seconds: number
  readonly limitSeconds: number | undefined
  readonly wholeOnly: boolean
}

/** @param words selects the files whose path contains one of them; if empty, all files */
export function planOf(
  root: string,
  words: readonly string[],
  quick: boolean,
  pattern = suitePattern,
): Plan {
  const files = globSync(pattern, { cwd: root })
    .filter((path) => words.length === 0 || words.some((word) => path.includes(word)))
    .toSorted()
    .map((path) => readHead(path, readFileSync(join(root, path), 'utf8')))
  const taken = files.filter(({ wholeOnly }) => !(quick && wholeOnly))
  return {
    batches: batchesOf(taken).toSorted((a, b) => b.seconds - a.seconds),
    leftOut: files.filter((file) => !taken.includes(file)).map(({ path }) => path),
  }
}

function readHead(path: string, text: string): TestFile {
  const head = text.split('\n', headLines).join('\n')
  const said = (pattern: RegExp): number | undefined => {
    const number = pattern.exec(head)?.[1]
    return number === undefined ? undefined : Number(number)
  }
  return {
    path,
    seconds: said(/^\/\/ takes (\d+) s$/m) ?? 1,
    limitSeconds: said(/^\/\/ time limit: (\d+) s$/m),
    wholeOnly: /^\/\/ full suite only$/m.test(head),
  }
}

function batchesOf(files: readonly TestFile[]): Batch[] {
  const batches: Batch[] = []
  const small = new Map<string, TestFile[]>()
  for (const file of files) {
    const folder = shared.exec(file.path)?.[0]
    if (folder === undefined || file.seconds > 1 || file.limitSeconds !== undefined) {
      const { path, seconds, limitSeconds = limitSecondsDefault } = file
      batches.push({ name: path, paths: [path], seconds, limitSeconds })
    } else small.set(folder, [...(small.get(folder) ?? []), file])
  }
  for (const [folder, all] of small) {
    const count = Math.ceil(all.length / sharedMax)
    for (let at = 0; at < count; at++) {
      const paths = all.filter((_, index) => index % count === at).map(({ path }) => path)
      const name = paths.length === 1 ? paths[0]! : `${folder} (${paths.length} files)`
      batches.push({ name, paths, seconds: paths.length, limitSeconds: limitSecondsDefault })
    }
  }
  return batches
}

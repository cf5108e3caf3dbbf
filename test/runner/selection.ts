// Parses the runner's arguments, which test/run.ts describes, and selects the files of a run.

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { testFileOf, type TestFile } from './files.ts'
import { tierOf, tiers } from './tiers.ts'

export function optionsOf(args: readonly string[]) {
  const flag = { type: 'boolean', default: false } as const
  const { values, positionals: words } = parseArgs({
    args: [...args],
    options: {
      gate: flag,
      all: flag,
      outside: flag,
      list: flag,
      packages: flag,
      once: flag,
      jobs: { type: 'string' },
      minutes: { type: 'string' },
      name: { type: 'string', default: '' },
      root: { type: 'string', default: join(import.meta.dirname, '../..') },
    },
    allowPositionals: true,
  })
  if (values.jobs !== undefined && !/^[1-9]\d?$/.test(values.jobs)) {
    throw new Error(`--jobs: expected a number from 1 to 99, got '${values.jobs}'`)
  }
  if (values.minutes !== undefined && !/^\d+(\.\d+)?$/.test(values.minutes)) {
    throw new Error(`--minutes: expected a number, got '${values.minutes}'`)
  }
  return { ...values, words }
}

/** `.ci/run` always passes `--gate`, so the arguments that select other files override it. */
export function select(options: ReturnType<typeof optionsOf>): TestFile[] {
  const { root, words, outside } = options
  const files = globSync(outside ? 'test/outside/*.ts' : 'test/**/*.test.ts', { cwd: root })
    .toSorted()
    .map((path) => testFileOf(path, readFileSync(join(root, path), 'utf8')))
  const matches = ({ path, group }: TestFile, word: string): boolean =>
    path.includes(word) || group === word
  const unknown = words.filter((word) => !files.some((file) => matches(file, word)))
  if (unknown.length > 0) throw new Error(`no test file matches: ${unknown.join(' ')}`)
  if (words.length > 0) return files.filter((file) => words.some((word) => matches(file, word)))
  const last = tiers.indexOf(options.all || outside ? 'full' : options.gate ? 'gate' : 'quick')
  return files.filter(({ path }) => tiers.indexOf(tierOf(path)) <= last)
}

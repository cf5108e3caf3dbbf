// Parses the runner's arguments, which test/run.ts describes, and selects the files of a run.

import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { readTestFiles, secondsOf, stateOf, type TestFile } from './files.ts'
import { readFailed } from './outcomes.ts'
import { packagesFor } from './packages.ts'
import { atSize, gateTier, quickTier, type Stages } from './tiers.ts'

export type Options = ReturnType<typeof optionsOf>

export interface Selection {
  readonly stages: Stages
  /** The files that match the arguments, but are not in the tier. */
  readonly omitted: readonly TestFile[]
  readonly hasBudget: boolean
}

export function optionsOf(args: readonly string[]) {
  const flag = { type: 'boolean', default: false } as const
  const { values, positionals: words } = parseArgs({
    args: [...args],
    options: {
      gate: flag,
      all: flag,
      release: flag,
      outside: flag,
      failed: flag,
      sampled: flag,
      record: flag,
      list: flag,
      packages: flag,
      once: flag,
      jobs: { type: 'string' },
      root: { type: 'string', default: join(import.meta.dirname, '../..') },
    },
    allowPositionals: true,
  })
  if (values.jobs !== undefined && !/^[1-9]\d?$/.test(values.jobs)) {
    throw new Error(`--jobs: expected a number from 1 to 99, got '${values.jobs}'`)
  }
  return { ...values, words }
}

export function select(options: Options): Selection {
  const { root, words } = options
  const files = readTestFiles(root, options.outside ? 'test/outside/*.ts' : undefined)
  const failed = options.failed ? readFailed(root) : undefined
  const matches = ({ path }: TestFile): boolean =>
    (words.length === 0 || words.some((word) => path.includes(word))) && (failed?.has(path) ?? true)
  const tier = tierOf(options)
  const stages = (tier?.(files) ?? [atSize(files, options.sampled ? 'sampled' : 'full')]).map(
    (stage) => stage.filter(({ file }) => matches(file)),
  )
  const taken = new Set(stages.flat().map(({ file }) => file))
  const omitted = files.filter((file) => matches(file) && !taken.has(file))
  return { stages, omitted, hasBudget: tier !== undefined }
}

/** The output of `--list` or `--packages`. */
export function describeSelection(selection: Selection, { root, packages }: Options): string {
  const paths = selection.stages.flat().map(({ file }) => file.path)
  const lines = packages ? packagesFor(root, paths) : listOf(selection)
  return lines.map((line) => `${line}\n`).join('')
}

/** One line for each file: its stage or `omitted`, size, CPU seconds, recorded state and path. */
function listOf({ stages, omitted }: Selection): string[] {
  return [...stages, atSize(omitted, 'full')].flatMap((stage, at) =>
    stage.map(({ file, size }) =>
      [
        at < stages.length ? `stage-${at + 1}` : 'omitted',
        size.padEnd(7),
        secondsOf(file, size).toFixed(1).padStart(6),
        stateOf(file).padEnd(9),
        file.path,
      ].join('  '),
    ),
  )
}

/** `.ci/run` always passes `--gate`, so the options that select other files override it. */
function tierOf(options: Options): typeof gateTier | undefined {
  if (options.all || options.release || options.outside || options.failed) return undefined
  if (options.words.length > 0) return undefined
  return options.gate ? gateTier : quickTier
}

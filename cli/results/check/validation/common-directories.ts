// [VALID-3] Recognizes source code that accepts an existing directory. Its mkdir(2) is the same call as
// one that claims a work item. A spelling that is missing here costs only a second run.

import { readConstants } from '../../../../node/packing/elf-constants.ts'
import { readUntimed } from '../../../../node/packing/untimed-reads.ts'
import type { FileUses } from '../../../../protocol/rules/jobs/data/file-uses.ts'
import { attempt } from '../../../submit/local-paths.ts'
import type { Merge } from '../../merge-state.ts'
import { localPath } from '../../result-paths.ts'
import { fileOf } from '../../tree-entries.ts'

const acceptingCall = /exist_ok\s*=\s*True|^\s*dir\.create\(|\b(mkpath|make_path)\b/m
/** A condition whose only effect is to create the directory, in Python and in R. */
const guardedCalls = [
  /^([ \t]*)if not [\w.]*(?:exists|is_?dir)\(.{0,200}\):\s{1,200}[\w.]*(?:mkdir|makedirs)\(.{0,200}\)[ \t]*$(?!\s*^\1(?:[ \t]+\S|el(?:se|if)\b))/m,
  /^[ \t]*if ?\( ?!(?:dir|file)\.exists\(.{0,200}\) ?\)\s{0,200}(?:dir\.create\((?:(?!else).){0,200}\)|\{\s{0,200}dir\.create\(.{0,200}\)\s{0,200}\})[ \t]*$(?!\s*else)/m,
]
/** The mangled names of `create_directories` of C++ and of Rust's `create_dir_all`. */
const acceptingSymbol = /filesystem18create_directories|14create_dir_all/

const sourcesMax = 200
const programsMax = 16
const sourceBytesMax = 2 ** 20

/** Snakemake creates the directories of a step's outputs in code that is not among the job's files. */
export function scriptAcceptsDirectories(script: string): boolean {
  const isSnakemakeStep = script.includes(' -m snakemake ') && script.includes(' --mode ')
  return isSnakemakeStep || acceptsInSource(script)
}

function acceptsInSource(text: string): boolean {
  return [acceptingCall, ...guardedCalls].some((call) => call.test(text))
}

export function programAcceptsDirectories(path: string): boolean {
  return [...(readConstants(path)?.values() ?? [])].some((text) => acceptingSymbol.test(text))
}

export function acceptsDirectories({ record, share, sent }: Merge, uses: FileUses): boolean {
  if (record.snapshot?.acceptsDirectories) return true
  const programs = [...sent].filter(([, entry]) => fileOf(entry)?.executable)
  const used = programs
    .map(([path]) => localPath(share, path))
    .filter((one) => uses.has(one, 'opened'))
  if (used.slice(0, programsMax).some(programAcceptsDirectories)) return true
  return [...sent]
    .filter(
      ([path, entry]) =>
        /\.(py|r|jl|pl|sh)$/i.test(path) && (fileOf(entry)?.sizeBytes ?? Infinity) < sourceBytesMax,
    )
    .map(([path]) => localPath(share, path))
    .filter((path) => uses.has(path, 'opened', 'examined'))
    .slice(0, sourcesMax)
    .some((path) => acceptsInSource(attempt(() => readUntimed(path).toString('latin1')) ?? ''))
}

// Gives an S3 match of `--each` below a wildcard directory a second name: `reads.fq` beside
// `s1/reads.fq`. Scripts for version 0.3.0 use the short name, and those for 0.4.0 the path. A
// source is read-only, so a job that may create a file of the short name does not get it.

import { basename, join } from 'node:path'
import type { DataEntry } from '../../../protocol/rules/jobs/data/data-list.ts'
import { matchOutputs, parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { scanJob } from '../../../protocol/scripts/shell/scan-job.ts'
import { localFiles } from '../local-files.ts'

interface EachJob {
  readonly script: string
  readonly args: readonly string[]
  readonly outputs: readonly string[]
  readonly directory: string
}

const variable = 'GRIDNODE_INPUT'

/** @param each the match of each task, to which all `entries` belong */
export function shortNameEntries(
  entries: readonly DataEntry[],
  each: readonly string[],
  job: EachJob,
): DataEntry[] {
  const short = entries.flatMap((entry) => {
    const start = each[entry.task!]!.lastIndexOf('/') + 1
    return entry.kind === 'source' && start > 0 ? { ...entry, path: entry.path.slice(start) } : []
  })
  return short[0] && mayReadShortName(each[short[0].task!]!, job) ? short : []
}

function mayReadShortName(match: string, { script, args, outputs, directory }: EachJob): boolean {
  const name = basename(match)
  const scan = scanJob({
    script,
    args,
    directory,
    env: { [variable]: match },
    files: localFiles(() => true),
  })
  const uses = scan.paths.filter(({ path }) => isInside(path, join(directory, name)))
  const isCopied = scan.commands.some(
    ({ words }) => /^(cp|ln|mv|rsync)$/.test(words[0] ?? '') && words.includes(match),
  )
  if (isCopied || uses.some(({ use }) => use === 'write')) return false
  if (!scan.variables.has(variable)) return true
  const patterns = parseOutputPatterns(outputs)
  const isOutput =
    patterns.ok && matchOutputs(patterns.value, { files: [name], directories: [] }).files.length > 0
  // A name that the script derives from the variable is probably that of a result.
  return !isOutput && [script, ...args].some((text) => text.includes(name))
}

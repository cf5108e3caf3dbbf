// Gives an S3 match of `--each` below a wildcard directory a second name: `reads.fq` beside
// `s1/reads.fq`, so that a script can use one fixed name in every task. A
// source is read-only, so a job that may create a file of the short name does not get it. Nor does
// a job that searches its directory, because it would read the file twice.

import { basename, join, resolve } from 'node:path'
import type { DataEntry } from '../../../protocol/rules/jobs/data/data-list.ts'
import { matchOutputs, parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { scanJob } from '../../../protocol/scripts/shell/scan-job.ts'
import type { ScannedCommand } from '../../../protocol/scripts/shell/scan-result.ts'
import { localFiles } from '../local-files.ts'

interface EachJob {
  readonly script: string
  readonly args: readonly string[]
  readonly outputs: readonly string[]
  readonly directory: string
}

const variable = 'GRIDNODE_INPUT'
const recursiveSearch = /\*\*\/|\b(rglob|os\.walk|walkdir)\(|recursive ?= ?T/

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
  const texts = [script, ...args]
  if (!scan.variables.has(variable)) {
    // With a search as well, only an operand shows that the job needs the short name.
    const isOperand = ({ words }: ScannedCommand): boolean =>
      words[0] !== 'find' && words.some((word) => word === name || word === `./${name}`)
    const searches =
      scan.commands.some((one) => isSearch(one, directory)) ||
      texts.some((text) => recursiveSearch.test(text))
    return !searches || scan.commands.some(isOperand)
  }
  const patterns = parseOutputPatterns(outputs)
  const isOutput =
    patterns.ok && matchOutputs(patterns.value, { files: [name], directories: [] }).files.length > 0
  // A name that the script derives from the variable is probably that of a result.
  return !isOutput && texts.some((text) => text.includes(name))
}

/** Checks whether the command lists the files below the task's directory. */
function isSearch({ words }: ScannedCommand, directory: string): boolean {
  const [program, start = '.'] = words.filter((word) => !/^-[HLP]$/.test(word))
  const isHere = /^[-*]/.test(start) || resolve(directory, start) === directory
  return program === 'find' && isHere && !words.join(' ').includes('-maxdepth 1')
}

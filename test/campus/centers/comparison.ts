// Compares the directory that a job has left with that of its run under the plain scheduler.

import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { OrdinaryJob } from './jobs.ts'

/** Contents by relative path. A directory's path ends with a slash. */
export type Files = ReadonlyMap<string, string>

/** Matches the job ID in the name of an output file: `a-12_3.out`, or `a.o12.3` in PBS. */
const idInName = /(?<=-)\d+(?=(_\d+)?\.(out|err)$)|(?<=\.[oe])\d+(?=(\.\d+)?$)/
/** LSF surrounds the output with a report that has the job's hosts, times and usage. */
const lsfReport =
  /^Sender: [^]*?\nThe output \(if any\) follows:\n\n|\n\nPS:\n\nRead file <.*> for stderr output of this job\.\n+$/g

/**
 * Removes what must differ between two runs: the path of the directory in a text file, and the job
 * ID in the name of an output file, which becomes the job's position among `ids`.
 */
export function readFiles(
  path: string,
  { directory, ids }: { readonly directory: string; readonly ids: readonly string[] },
): Files {
  const files = new Map<string, string>()
  for (const entry of readdirSync(path, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name)
    const name = relative(path, file).replace(idInName, (id) => `JOB${ids.indexOf(id) + 1}`)
    if (entry.isDirectory()) files.set(`${name}/`, '')
    else if (entry.isSymbolicLink()) files.set(name, `(link to ${readlinkSync(file)})`)
    else {
      const bytes = readFileSync(file)
      const content = bytes.includes(0)
        ? `(binary ${createHash('sha256').update(bytes).digest('hex').slice(0, 16)})`
        : bytes.toString().replaceAll(directory, '$PWD').replaceAll(lsfReport, '')
      files.set(name, statSync(file).mode & 0o100 ? `(executable) ${content}` : content)
    }
  }
  return files
}

export function isOutputFile(name: string): boolean {
  return /JOB\d/.test(name)
}

/** Returns the paths whose content differs under the job's rules. */
export function differingFiles(
  { volatile = [], unordered = [] }: OrdinaryJob,
  { expected, actual }: { readonly expected: Files; readonly actual: Files },
): string[] {
  const comparable = (files: Files, name: string): string | undefined => {
    const content = files.get(name)
    if (content === undefined) return undefined
    // Bytecode has the path and the time of its source.
    if (volatile.includes(name) || name.endsWith('.pyc')) return ''
    if (unordered.includes(name)) return content.split('\n').toSorted().join('\n')
    return isOutputFile(name) ? content.replaceAll(/^gridnode: .*\n/gm, '') : content
  }
  return [...new Set([...expected.keys(), ...actual.keys()])]
    .filter((name) => comparable(expected, name) !== comparable(actual, name))
    .toSorted()
}

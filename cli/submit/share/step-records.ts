// Keeps the records and logs of a Snakemake workflow from being sent with each of its steps. There
// are two such files for every earlier step, so their total cost would be quadratic.

import type { PathRules } from './path-rules.ts'

const records = /^\/(\.snakemake\/(metadata|log)(\/|$)|(slurm-\d+\.out|snakejob\.[^/]+\.[oe]\d+)$)/

/**
 * Treats them as if `.gridnoderesults` listed them: a step gets only those that it names.
 *
 * @param directory the workflow's directory; files with such names elsewhere are the user's data
 */
export function withStepRecords(rules: PathRules, directory: string | undefined): PathRules {
  if (directory === undefined) return rules
  const isRecord = (path: string): boolean =>
    path.startsWith(directory) && records.test(path.slice(directory.length))
  return {
    ...rules,
    isResult: (path, isDirectory) => isRecord(path) || rules.isResult(path, isDirectory),
  }
}

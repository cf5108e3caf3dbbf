// Keeps the records and logs of a Snakemake workflow from being sent with each of its steps. There
// are two such files for every earlier step, so their total cost would be quadratic.

import type { PathRules } from './path-rules.ts'

const records = /\/(\.snakemake\/(metadata|log)(\/|$)|(slurm-\d+\.out|snakejob\.[^/]+\.[oe]\d+)$)/

/** Treats them as if `.gridnoderesults` listed them: a step gets only those that it names. */
export function withStepRecords(rules: PathRules): PathRules {
  return {
    ...rules,
    isResult: (path, isDirectory) => records.test(path) || rules.isResult(path, isDirectory),
  }
}

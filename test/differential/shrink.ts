// Reduces a failed case by removing the parts without which it fails in the same way.

import type { Case } from './case.ts'
import { checkCase, type Verdict } from './rule.ts'
import type { Bench } from './through-gridnode.ts'
import { isAtOrBelow } from './tree.ts'

export interface Failure {
  readonly seed: number
  readonly one: Case
  readonly verdict: Verdict
}

export async function shrink(bench: Bench, failure: Failure): Promise<Failure> {
  let smallest = failure
  for (let at = 0; ;) {
    const one = reductions(smallest.one)[at]
    if (!one) return smallest
    const verdict = await checkCase(bench, one)
    if (verdict.violations[0]?.kind === failure.verdict.violations[0]!.kind)
      smallest = { ...failure, one, verdict }
    else at++
  }
}

function reductions(one: Case): Case[] {
  const withoutOne = <T>(items: readonly T[]): T[][] => items.map((_, at) => items.toSpliced(at, 1))
  const { jobs, files, edits } = one
  return [
    ...(one.cleaner ? [{ cleaner: undefined }] : []),
    ...(one.hasBatchView ? [{ hasBatchView: false }] : []),
    ...withoutOne(one.interruptions).map((interruptions) => ({ interruptions })),
    ...withoutOne(edits).map((rest) => ({ edits: rest })),
    ...(jobs.length > 1 ? withoutOne(jobs).map((rest) => ({ jobs: rest })) : []),
    ...jobs.flatMap((job, at) =>
      withoutOne(job.operations).map((operations) => ({
        jobs: jobs.with(at, { ...job, operations }),
      })),
    ),
    ...[...files.keys()]
      .filter((path) => !edits.some((edit) => isAtOrBelow(edit.path, path)))
      .map((removed) => ({
        files: new Map([...files].filter(([path]) => !isAtOrBelow(path, removed))),
      })),
  ].map((change) => ({ ...one, ...change }))
}

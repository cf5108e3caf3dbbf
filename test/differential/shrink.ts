// Reduces a failed case by removing the parts without which it fails in the same way.

import type { Case } from './case.ts'
import { checkCase, type Verdict } from './rule.ts'
import type { Bench } from './site.ts'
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
  const { jobs, files, edits, steps } = one
  return [
    ...(one.cleaner ? [{ cleaner: undefined }] : []),
    ...(one.hasBatchView ? [{ hasBatchView: false }] : []),
    ...withoutOne(one.interruptions).map((interruptions) => ({ interruptions })),
    ...withoutOne(edits).map((rest) => ({ edits: rest })),
    ...jobs
      .filter((job) => jobs.some((other) => other !== job && !other.isLocal))
      .map(({ id, after }) => ({
        jobs: jobs
          .filter((job) => job.id !== id)
          .map((job) => (job.after?.job === id ? { ...job, after } : job)),
        steps: steps.filter(({ job }) => job !== id),
      })),
    ...steps.flatMap(({ kind }, at) => (kind === 'watch' ? { steps: steps.toSpliced(at, 1) } : [])),
    ...jobs.flatMap((job, at) =>
      withoutOne(job.operations).map((operations) => ({
        jobs: jobs.with(at, { ...job, operations }),
      })),
    ),
    ...[...files.keys()]
      .filter((path) => !jobs.some(({ opening }) => opening?.command.includes(path)))
      .filter((path) => !edits.some((edit) => isAtOrBelow(edit.path, path)))
      .map((removed) => ({
        files: new Map([...files].filter(([path]) => !isAtOrBelow(path, removed))),
      })),
  ].map((change) => ({ ...one, ...change }))
}

// Formats the failures of the differential test.

import { caseText, operationsOf, type Case } from './case.ts'
import type { Failure } from './shrink.ts'

const violationsShownMax = 4
const outputLinesMax = 30

export function failureText({ seed, one, verdict }: Failure, command: string): string {
  const { violations, output } = verdict
  return [
    `FAILED seed ${seed}`,
    caseText(one),
    ...violations
      .slice(0, violationsShownMax)
      .map(({ kind, detail }) => `${kind}: ${detail.trim()}`),
    ...output
      .split('\n')
      .filter(Boolean)
      .slice(-outputLinesMax)
      .map((line) => `output: ${line}`),
    `again with: ${command}\n`,
  ]
    .join('\n')
    .replaceAll(/n{100,}/g, (name) => `n{${name.length}}`)
}

/** Returns the most serious violation and its circumstances. */
export function groupOf({ one, verdict }: Failure): string {
  return `${verdict.violations[0]!.kind} (${circumstancesOf(one)})`
}

export function circumstancesOf(one: Case): string {
  const circumstances = new Set([
    one.jobs.length > 1 ? 'chain' : one.jobs[0]!.tasks > 1 ? 'array' : 'single',
    ...operationsOf(one).flatMap(({ obstacle }) => obstacle ?? []),
    ...(one.edits.length > 0 ? ['edit'] : []),
    ...(one.hasBatchView ? ['batch view'] : []),
    ...(one.cleaner ? ['cleaner'] : []),
    ...(one.interruptions.length > 0 ? ['interrupted'] : []),
  ])
  return [...circumstances].join(', ')
}

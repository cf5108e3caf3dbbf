// Formats the failures of the differential test.

import { caseText, isConcurrent, operationsOf, type Case } from './case.ts'
import type { Failure } from './shrink.ts'

const violationsShownMax = 4
const outputLinesMax = 30

export function failureText({ seed, one, verdict }: Failure, command: string): string {
  const { violations, output, endings } = verdict
  return [
    `FAILED seed ${seed}`,
    caseText(one),
    `ended: ${endings.map(({ job, task, kind }) => `${job}.${task} ${kind}`).join(', ')}`,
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
    isConcurrent(one)
      ? 'concurrent'
      : one.jobs.length > 1
        ? 'chain'
        : one.jobs[0]!.tasks > 1
          ? 'array'
          : 'single',
    ...operationsOf(one).flatMap(({ pattern, obstacle }) =>
      pattern && obstacle === 'shared' ? pattern : [pattern ?? [], obstacle ?? []].flat(),
    ),
    ...(one.jobs.some(({ isLocal }) => isLocal) ? ['local'] : []),
    ...(one.jobs.some(({ opening }) => opening) ? ['open file'] : []),
    ...(one.jobs.some(({ after }) => after?.kind === 'afterok') ? ['afterok'] : []),
    ...one.steps.flatMap(({ kind }) => (kind === 'start' || kind === 'finish' ? [] : kind)),
    ...(one.mode === 'no agent' ? [] : [one.mode]),
    ...(one.edits.length > 0 ? ['edit'] : []),
    ...(one.hasBatchView ? ['batch view'] : []),
    ...(one.cleaner ? ['cleaner'] : []),
    ...(one.interruptions.length > 0 ? ['interrupted'] : []),
  ])
  return [...circumstances].join(', ')
}

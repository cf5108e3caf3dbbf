// Formats what the runner prints: a line for each process, and the end of a run.

import type { Entry } from './journal.ts'
import type { Report } from './process.ts'
import { summaryOf } from './summary.ts'
import { areaOf, areas } from './tiers.ts'

const causeLinesMax = 30
const processSecondsMax = 600
/** A file that shares its process is listed if it takes longer. */
const listedSeconds = 20

export function hasFailed({ result }: Report): boolean {
  return result.failures.length > 0
}

export function processLines({ name, batch, result, seconds, cpuSeconds }: Report): string[] {
  const { passed, failures, skipped, files } = result
  const counts = [
    `${passed} passed`,
    ...(failures.length > 0 ? [`${failures.length} failed`] : []),
    ...(skipped.length > 0 ? [`${skipped.length} skipped`] : []),
  ].join(', ')
  const times = `${seconds.toFixed(1)} s, CPU ${cpuSeconds.toFixed(1)} s`
  return [
    `${failures.length > 0 ? 'FAIL' : 'ok  '} ${name}  ${counts}  ${times}`,
    ...files.flatMap((part, at) =>
      files.length > 1 && part.seconds > listedSeconds
        ? `       ${batch.paths[at]}  ${part.seconds.toFixed(0)} s`
        : [],
    ),
    ...failures.map((failure) => {
      const cause = result.causes[failure]?.split('\n', causeLinesMax) ?? []
      return `       ${[failure, ...cause].join('\n         ')}`
    }),
  ]
}

/** The CPU seconds of each area that has run, beside its budget. */
export function budgetLines(entries: readonly Entry[]): string[] {
  const byArea = Map.groupBy(entries, ({ paths }) => areaOf(paths[0]!))
  const present = areas.filter((area) => byArea.has(area))
  const row = (name: string, own: readonly Entry[], budget: number): string => {
    const used = own.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0)
    const figures = [used, budget].map((seconds) => seconds.toFixed(0).padStart(6)).join('  ')
    return `${figures}  ${name}${used > budget ? '  (over budget)' : ''}`
  }
  const total = present.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0)
  return [
    ' CPU s  budget',
    ...present.map((area) => row(area.prefixes.join(' '), byArea.get(area)!, area.cpuSeconds)),
    row('total', entries, total),
  ]
}

/**
 * The output of the failed processes, the notes, a summary of the causes, and finally the totals.
 *
 * @param broken failures that belong to no test
 */
export function closingLines(
  reports: readonly Report[],
  notes: readonly string[],
  broken: readonly string[],
  testsPassed: number,
): string[] {
  const flaky = reports.flatMap((report) => (hasFailed(report) ? [] : (report.firstAttempt ?? [])))
  const skipped = reports.flatMap((report) => report.result.skipped)
  const failedCount = reports.flatMap(({ result }) => result.failures).length + broken.length
  const tail = skipped.length > 0 ? `, ${skipped.length} skipped` : ''
  return [
    ...[...flaky, ...reports.filter(hasFailed)].flatMap(({ name, result, output }) => [
      `\n${'='.repeat(80)}\n${name}\n${output}\n`,
      ...result.failures.map((failure) => `  failed: ${failure}`),
    ]),
    '',
    ...notes,
    ...reports.flatMap(({ name, result, seconds }) => [
      ...result.warnings.map((warning) => `warning: ${warning}`),
      ...(seconds > processSecondsMax ? [`warning: ${name} took over ten minutes`] : []),
    ]),
    ...[...Map.groupBy(skipped, ({ reason }) => reason)].map(
      ([reason, tests]) =>
        `skipped: ${tests.length === 1 ? tests[0]!.name : `${tests.length} tests`}: ${reason}`,
    ),
    ...flaky.flatMap(({ name, result }) => result.failures.map((one) => `FLAKY ${name}: ${one}`)),
    ...summaryOf(reports, broken),
    `\n${testsPassed} passed, ${failedCount} failed${tail}`,
  ]
}

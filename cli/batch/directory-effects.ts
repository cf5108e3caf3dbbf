// Finds the effects of a batch job on its directory that a copy of the directory does not reproduce.

import { basename, dirname, resolve } from 'node:path'
import { expandPattern } from '../../protocol/rules/jobs/output-paths.ts'
import {
  compilePattern,
  digits,
  displayed,
  matches,
  unique,
  unknown,
} from '../../protocol/scripts/shell/values.ts'
import type { JobRecord } from '../results/records.ts'
import { seriesName } from '../results/result-paths.ts'
import { resolveLinks } from '../submit/local-paths.ts'
import type { JobShare } from '../submit/plan/job-share.ts'

const seriesNamesMax = 256

/**
 * Returns the output files that Slurm truncates before the script starts. If they were sent, the
 * script would read the output of an earlier job as its own.
 */
export function truncatedOutputs({
  dialect,
  streams,
  directory,
  name,
}: Pick<JobRecord, 'dialect' | 'streams' | 'directory' | 'name'>): string[] {
  if (dialect !== 'slurm') return []
  return (['out', 'error'] as const)
    .filter((stream) => streams[stream] !== '' && !streams.append?.[stream])
    .map((stream) => streams[stream].replaceAll('%x', () => name))
    .map((path) => resolveLinks(resolve(directory, path)).real)
}

/** Only the home writes the output files, so a task's `mv` or `rm` does not find them. */
export function movedOutputNotes(
  { draft: { scan } }: JobShare,
  {
    dialect,
    streams,
    directory,
    name,
  }: Pick<JobRecord, 'dialect' | 'streams' | 'directory' | 'name'>,
  user: string,
): string[] {
  if (dialect !== 'slurm') return []
  const operands = new Set(
    scan.commands.flatMap(({ words: [program, ...args], directory: from = directory }) =>
      program === 'mv' || program === 'rm' ? args.map((one) => resolve(from, one)) : [],
    ),
  )
  // A name that the script computes would match every file.
  const moved = scan.writes
    .filter(({ path }) => !path.includes(unknown) && operands.has(displayed(path)))
    .map(({ path }) => path.replaceAll(unique, digits))
  // The job has no ID yet, and the script cannot name a particular one.
  const facts = { dialect, job: '0'.repeat(12), name, user, array: false }
  const isMoved = [streams.out, streams.error]
    .filter((pattern) => pattern !== '')
    .map((pattern) => resolve(directory, expandPattern(facts, { task: 0, site: '' }, pattern)))
    .some((file) =>
      moved.some(
        (one) =>
          dirname(one) === dirname(file) && matches(compilePattern(basename(one)), basename(file)),
      ),
    )
  return isMoved
    ? ["the job's mv or rm does not apply to its own output files, which keep their names"]
    : []
}

/** Only literal names count: the value of a counter may be the start of a search for a free name. */
export function statedSeriesNames(
  { draft: { scan } }: JobShare,
  args: readonly string[],
): string[] {
  const names = [
    ...args,
    ...scan.scripts.flatMap(({ lines }) => lines.map(({ text }) => text)),
    ...scan.paths.flatMap(({ path, file, isGuess }) => (isGuess && file !== '' ? path : [])),
  ].flatMap((text) => text.split(/[^\w.-]+/))
  return [...new Set(names)].filter((name) => seriesName.test(name)).slice(0, seriesNamesMax)
}

// Finds the effects of a batch job on its directory that a copy of the directory does not reproduce.

import { resolve } from 'node:path'
import type { JobRecord } from '../../results/records.ts'
import { seriesName } from '../../results/result-paths.ts'
import { resolveLinks } from '../../submit/local-paths.ts'
import type { JobShare } from '../../submit/share/job-share.ts'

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

/** The root of a task's tree has the host's own mode, so a change to it cannot return. */
export function rootModeNotes({ share: { root }, draft }: JobShare): string[] {
  const isChanged = draft.scan.commands.some(
    ({ words: [program, ...args], directory = root }) =>
      program === 'chmod' && args.some((one) => one !== '' && resolve(directory, one) === root),
  )
  return isChanged ? [`the job's chmod does not apply to the directory ${root} itself`] : []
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

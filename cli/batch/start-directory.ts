// Starts a PBS or Grid Engine script in the home directory, as those schedulers do, if its relative
// paths exist only there. Every other script starts in the submission directory.

import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { scanJob } from '../../protocol/scripts/shell/scan-job.ts'
import type { NamedPath } from '../../protocol/scripts/shell/scan-result.ts'
import type { Terminal } from '../base/terminal.ts'
import { localFiles } from '../submit/local-files.ts'
import { statusOf } from '../submit/local-paths.ts'

interface Job {
  readonly dialect: JobDocument['dialect']
  readonly options: JobOptions
  readonly script: string
  readonly args: readonly string[]
  readonly directory: string
}

export async function withStartDirectory<Batch extends Job>(
  terminal: Terminal,
  job: Batch,
): Promise<Batch> {
  const { dialect, options, script, directory } = job
  const home = terminal.env['HOME']
  const [first] = /^#!\s*(?:\S*\/env\s+)?\S*\b(?:ba|da|k|z|t?c)?sh\b.*\n/.exec(script) ?? []
  const isOpen = options.workDirectory === undefined && options.image === undefined
  if (dialect === 'slurm' || dialect === 'lsf' || !isOpen || !first) return job
  if (!home || home === directory) return job
  const [here, there] = [directory, home].map((start) => existingPaths(terminal, job, start))
  const only = (a: NamedPath[], b: NamedPath[]): NamedPath[] =>
    a.filter(({ path }) => !b.some((other) => other.path === path))
  const needed = only(there!, here!).find(({ use }) => use !== 'read')
  if (!needed || only(here!, there!).length > 0) return job
  await terminal.err.write(
    `gridnode: the script starts in your home directory, because line ${needed.line} refers to ${needed.path}\n`,
  )
  // No newline is added, so that the line numbers stay correct.
  return { ...job, script: `${first}cd "$HOME"; ${script.slice(first.length)}` }
}

/** Returns the inputs of the script's own lines that exist if it starts in `start`. */
function existingPaths({ env }: Terminal, { script, args, directory }: Job, start: string) {
  const { paths } = scanJob({
    script,
    args,
    directory: start,
    env: { ...env, PWD: start, PBS_O_WORKDIR: directory, SGE_O_WORKDIR: directory },
    files: localFiles(() => false),
    isBrief: true,
  })
  const written = new Set(paths.filter(({ use }) => use === 'write').map(({ path }) => path))
  return paths.filter(
    ({ path, use, isGuess }) =>
      ['run', 'enter', 'read'].includes(use) && !isGuess && !written.has(path) && statusOf(path),
  )
}

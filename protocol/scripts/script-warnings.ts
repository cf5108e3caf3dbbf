// Finds where a script depends on its home site: directories such as $HOME and $SCRATCH, conda
// environments, and the scheduler.

import { basename } from './shell/posix-path.ts'
import type { Origin, Scan } from './shell/scan-result.ts'

interface ScriptWarning extends Origin {
  readonly text: string
}

const siteDirectoryNames =
  /^(HOME|WORK|STORE|PROJECT|PROJECTS|ARCHIVE|PBS_O_HOME|SGE_O_HOME|\w*SCRATCH\w*)$/
/** Variables for temporary files, for which sites give each job an empty directory. */
const temporaryNames = /TMP|TEMP|LOCAL/

const ownSoftwareFix =
  "use an image that contains it (--image), put the environment in the job's directory, select " +
  'sites that have the software with --require, or run the job here with --sites home'
const remoteDataFix = "use --in URL or a site's data set (--in data:NAME)"

/** Returns one warning per site-specific directory, at its first use. */
export function siteDirectoryWarnings({ references }: Scan): readonly ScriptWarning[] {
  return [...references]
    .filter(
      ([name]) => name.length <= 256 && siteDirectoryNames.test(name) && !temporaryNames.test(name),
    )
    .map(([name, origin]) => ({
      ...origin,
      text:
        `${name === 'HOME' ? '$HOME (~)' : `$${name}`} is a different directory at the site ` +
        'that runs the job: it does not contain your files, and files written to it are not ' +
        `returned; keep inputs and results in the job's directory, or ${remoteDataFix}`,
    }))
}

/**
 * Warns about conda environments activated by name, which are in the submitter's home directory.
 */
export function namedEnvironmentWarnings({ commands }: Scan): readonly ScriptWarning[] {
  return firstWarning(commands, ([program = '', action, name = '']) => {
    const activates =
      /^(conda|mamba|micromamba|source)$/.test(basename(program)) && action === 'activate'
    if (!activates || name === 'base' || !/^\w[\w.-]*$/.test(name)) return undefined
    return `the conda environment ${name} is not sent; ${ownSoftwareFix}`
  })
}

/**
 * Warns about nested submissions, which the host rejects without the script necessarily noticing.
 */
export function submissionWarnings({ commands }: Scan): readonly ScriptWarning[] {
  return firstWarning(commands, ([program = '']) =>
    /^(sbatch|qsub|qresub|bsub)$/.test(program)
      ? `${program} is not allowed inside a job without --may-submit; to continue a long ` +
        'run, requeue the job, or submit a chain in advance with --dependency=singleton'
      : undefined,
  )
}

/** Warns about a container for one job step, which works only at sites with pyxis. */
export function stepImageWarnings({ wrappers }: Scan): readonly ScriptWarning[] {
  const text =
    'the container options of srun work only at sites that have pyxis; to run the entire job in ' +
    'the image at any site, use #SBATCH --container-image or --image'
  return firstWarning(wrappers, (words) =>
    words.some((word) => /^--container-image(=|$)/.test(word)) ? text : undefined,
  )
}

export function truncationWarnings({ isTruncated }: Scan): readonly ScriptWarning[] {
  const text =
    'the script is too large to be analyzed completely: the job may run at a site that lacks its ' +
    'modules, and lines that several tasks append to one file are not joined'
  return isTruncated ? [{ file: '', line: 0, text }] : []
}

function firstWarning(
  commands: Scan['commands'],
  warningOf: (words: readonly string[]) => string | undefined,
): readonly ScriptWarning[] {
  for (const { words, file, line } of commands) {
    const text = warningOf(words)
    if (text !== undefined) return [{ file, line, text }]
  }
  return []
}

// Finds where a script depends on its home site: directories such as $HOME and $SCRATCH, conda
// environments, and the scheduler. The checks use only the script text, so that they also work in
// the web form.

export interface ScriptLine {
  /** The line number, starting at 1. */
  readonly line: number
  readonly text: string
}

interface ScriptWarning {
  readonly line: number
  readonly text: string
}

const siteDirectoryNames =
  /^(HOME|WORK|STORE|PROJECT|PROJECTS|ARCHIVE|PBS_O_HOME|SGE_O_HOME|\w*SCRATCH\w*)$/
/** Variables for temporary files, for which sites give each job an empty directory. */
const temporaryNames = /TMP|TEMP|LOCAL/
const variable = /\$\{?([A-Za-z_]\w*)/g
const literalVariable = /'\$\w+'|\\\$/g
const tilde = /(?:^|[\s=:"'(])~(?:[a-z_][\w.-]*)?(?:\/|\s|$)/
const namedEnvironment = /\b(?:conda|mamba|micromamba|source)\s+activate\s+([\w][\w.-]*)(?:\s|$)/
const submitCommand = /(?:^|[;&|(`]|\b(?:then|else|do)\s)\s*(sbatch|qsub|qresub|bsub)(?:\s|$)/

const ownSoftwareFix =
  "use an image that contains it (--image), put the environment in the job's directory, select " +
  'sites that have the software with --require, or run the job here with --sites home'
const remoteDataFix = "use --in URL or a site's data set (--in data:NAME)"

/** Returns the lines of a script without comments and directives. */
export function commandLines(script: string): readonly ScriptLine[] {
  return script.split('\n').flatMap((whole, at) => {
    const text = whole.replace(/(^|\s)#.*/, '')
    return text.trim() === '' ? [] : { line: at + 1, text }
  })
}

/** Returns one warning per site-specific directory, at its first use. */
export function siteDirectoryWarnings(lines: readonly ScriptLine[]): readonly ScriptWarning[] {
  const seen = new Set<string>()
  const warnings: ScriptWarning[] = []
  const warn = (line: number, name: string): void => {
    if (seen.has(name)) return
    seen.add(name)
    warnings.push({
      line,
      text:
        `${name === 'HOME' ? '$HOME (~)' : `$${name}`} is a different directory at the site ` +
        'that runs the job: it does not contain your files, and files written to it are not ' +
        `returned; keep inputs and results in the job's directory, or ${remoteDataFix}`,
    })
  }
  for (const { line, text } of lines) {
    if (tilde.test(text)) warn(line, 'HOME')
    for (const [, name = ''] of text.replaceAll(literalVariable, '').matchAll(variable)) {
      if (temporaryNames.test(name)) continue
      if (!seen.has(name) && siteDirectoryNames.test(name)) warn(line, name)
    }
    // A variable that the script assigns was already checked at its assignment.
    for (const [, name = ''] of text.matchAll(/(?:^|[\s;])([A-Za-z_]\w*)=/g)) seen.add(name)
  }
  return warnings
}

/**
 * Warns about conda environments activated by name, which are in the submitter's home directory.
 */
export function namedEnvironmentWarnings(lines: readonly ScriptLine[]): readonly ScriptWarning[] {
  return lines
    .flatMap(({ line, text }) => {
      const name = namedEnvironment.exec(text)?.[1]
      if (name === undefined || name === 'base') return []
      return { line, text: `the conda environment ${name} is not sent; ${ownSoftwareFix}` }
    })
    .slice(0, 1)
}

/**
 * Warns about nested submissions, which the host rejects without the script necessarily noticing.
 */
export function submissionWarnings(lines: readonly ScriptLine[]): readonly ScriptWarning[] {
  return lines
    .flatMap(({ line, text }) => {
      const name = submitCommand.exec(text)?.[1]
      return name === undefined
        ? []
        : {
            line,
            text:
              `${name} is not allowed inside a job without --may-submit; to continue a long ` +
              'run, requeue the job, or submit a chain in advance with --dependency=singleton',
          }
    })
    .slice(0, 1)
}

/** Warns about a container for one job step, which works only at sites with pyxis. */
export function stepImageWarnings(lines: readonly ScriptLine[]): readonly ScriptWarning[] {
  const text =
    'the container options of srun work only at sites that have pyxis; to run the entire job in ' +
    'the image at any site, use #SBATCH --container-image or --image'
  return lines
    .filter((one) => /\s--container-image[=\s]/.test(one.text))
    .slice(0, 1)
    .map(({ line }) => ({ line, text }))
}

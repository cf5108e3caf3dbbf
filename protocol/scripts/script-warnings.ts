// Finds the places where a script depends on its own site: directories such as $HOME and $SCRATCH,
// conda environments and the scheduler. The checks read the text only, as the web form must.

export interface ScriptLine {
  /** From 1. */
  readonly line: number
  readonly text: string
}

export interface ScriptWarning {
  readonly line: number
  readonly text: string
}

const usualNames =
  /^(HOME|WORK|STORE|PROJECT|PROJECTS|ARCHIVE|PBS_O_HOME|SGE_O_HOME|\w*SCRATCH\w*)$/
/** Sites give each job an empty directory there, which scripts use for temporary files. */
const temporaryNames = /TMP|TEMP|LOCAL/
const variable = /\$\{?([A-Za-z_]\w*)/g
const literalVariable = /'\$\w+'|\\\$/g
const tilde = /(?:^|[\s=:"'(])~(?:[a-z_][\w.-]*)?(?:\/|\s|$)/
const namedEnvironment = /\b(?:conda|mamba|micromamba|source)\s+activate\s+([\w][\w.-]*)(?:\s|$)/
const submitCommand = /(?:^|[;&|(`]|\b(?:then|else|do)\s)\s*(sbatch|qsub|qresub|bsub)(?:\s|$)/

export const ownSoftwareFix =
  "put the environment into the job's directory, select sites that " +
  'have the software with --require, or run the job here with --place home'

/** The lines of a script without its comments and directives. */
export function commandLines(script: string): readonly ScriptLine[] {
  return script.split('\n').flatMap((whole, at) => {
    const text = whole.replace(/(^|\s)#.*/, '')
    return text.trim() === '' ? [] : { line: at + 1, text }
  })
}

/**
 * One warning for each such directory, at its first use.
 *
 * @param isOwnDirectory whether a variable names a directory of the submitter that is not sent
 */
export function siteDirectoryWarnings(
  lines: readonly ScriptLine[],
  isOwnDirectory: (name: string) => boolean = () => false,
): readonly ScriptWarning[] {
  const seen = new Set<string>()
  const warnings: ScriptWarning[] = []
  const warn = (line: number, name: string): void => {
    if (seen.has(name)) return
    seen.add(name)
    warnings.push({
      line,
      text:
        `${name === 'HOME' ? '$HOME (~)' : `$${name}`} is another directory at the site that ` +
        'runs the job: your files are not in it, and files written to it are not returned; keep ' +
        "inputs and results in the job's directory",
    })
  }
  for (const { line, text } of lines) {
    if (tilde.test(text)) warn(line, 'HOME')
    for (const [, name = ''] of text.replaceAll(literalVariable, '').matchAll(variable)) {
      if (temporaryNames.test(name)) continue
      if (!seen.has(name) && (usualNames.test(name) || isOwnDirectory(name))) warn(line, name)
    }
    // A variable that the script sets has been checked where it got its value.
    for (const [, name = ''] of text.matchAll(/(?:^|[\s;])([A-Za-z_]\w*)=/g)) seen.add(name)
  }
  return warnings
}

/** Conda environments that are activated by name are in the submitter's home directory. */
export function namedEnvironmentWarnings(lines: readonly ScriptLine[]): readonly ScriptWarning[] {
  return lines
    .flatMap(({ line, text }) => {
      const name = namedEnvironment.exec(text)?.[1]
      if (name === undefined || name === 'base') return []
      return { line, text: `the conda environment ${name} is not sent; ${ownSoftwareFix}` }
    })
    .slice(0, 1)
}

/** The host refuses these commands, and the script may not notice. */
export function submissionWarnings(lines: readonly ScriptLine[]): readonly ScriptWarning[] {
  return lines
    .flatMap(({ line, text }) => {
      const name = submitCommand.exec(text)?.[1]
      return name === undefined
        ? []
        : {
            line,
            text:
              `${name} is refused inside a job; to continue a long run, requeue the job, or submit ` +
              'a chain beforehand with --dependency=singleton',
          }
    })
    .slice(0, 1)
}

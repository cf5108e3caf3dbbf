// Finds what a job takes from the user's shell start-up files, which are never sent: the variables
// that its scripts name are exported instead, and anything else needs the original home directory.

import { isAbsolute } from 'node:path'
import { isSessionVariable } from '../../../protocol/rules/jobs/job-variables.ts'
import { looksSecret } from '../../../protocol/rules/jobs/secret-variables.ts'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import type { Terminal } from '../../base/terminal.ts'
import { isStartupFile, scanStartup, startupNames } from '../software/startup-file.ts'

interface StartupSettings {
  readonly variables: readonly { readonly name: string; readonly value: string }[]
  /** Nouns such as "the function align", for what cannot be provided. */
  readonly missing: readonly string[]
}

/** The search for software provides these, or the host does. */
const providedNames =
  /^(\w*PATH|(_+|CONDA_|MAMBA_|LMOD_)\w*|PS\d|conda|mamba|micromamba|module|ml|workon)$/

interface JobShell {
  readonly env: Terminal['env']
  /** The variables that the job's options set. */
  readonly set: ReadonlySet<string>
  /** The shell reads the files by itself, instead of inheriting variables. */
  readonly isLogin: boolean
}

export function startupSettings(scan: Scan, { env, set, isLogin }: JobShell): StartupSettings {
  const home = env['HOME'] ?? ''
  const isSourced = scan.commands.some(
    ({ words: [program = '', file = ''] }) =>
      /^(source|\.)$/.test(program) && isAbsolute(file) && isStartupFile(file, home),
  )
  if (home === '' || !(isSourced || isLogin)) return { variables: [], missing: [] }
  const { assignments, functions } = scanStartup(home, env, startupNames)
  // The submitting shell has evaluated the conditions and commands of the files.
  const values = new Map(
    assignments.map(({ name, value, isCertain }) => [
      name,
      env[name] ?? (isCertain ? value : undefined),
    ]),
  )
  const variables: { name: string; value: string }[] = []
  const missing: string[] = []
  for (const [name, value] of values) {
    if (
      !scan.references.has(name) ||
      set.has(name) ||
      providedNames.test(name) ||
      isSessionVariable(name, value)
    )
      continue
    if (value === undefined || looksSecret(name, value)) missing.push(`the variable ${name}`)
    else variables.push({ name, value })
  }
  for (const name of functions) {
    if (!providedNames.test(name) && scan.commands.some(({ words }) => words[0] === name))
      missing.push(`the function ${name}`)
  }
  return { variables, missing }
}

// Finds what a job takes from the user's shell start-up files, which are never sent: the variables
// that its scripts name are exported instead, and anything else needs the original home directory.

import { isAbsolute, join } from 'node:path'
import { isSessionVariable } from '../../../protocol/rules/jobs/job-variables.ts'
import { looksSecret } from '../../../protocol/rules/jobs/secret-variables.ts'
import { commandLines } from '../../../protocol/scripts/script-warnings.ts'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import type { Terminal } from '../../base/terminal.ts'
import { textOf } from '../software/file-lookup.ts'
import { isStartupFile, startupNames } from '../software/startup-file.ts'

interface StartupSettings {
  readonly variables: readonly { readonly name: string; readonly value: string }[]
  /** Nouns such as "the function align", for what cannot be provided. */
  readonly missing: readonly string[]
}

/** The search for software provides these, or the host does. */
const providedNames =
  /^(\w*PATH|(_+|CONDA_|MAMBA_|LMOD_)\w*|PS\d|conda|mamba|micromamba|module|ml|workon)$/
const assignment = /^\s*(?:export\s+)?([A-Za-z_]\w*)=(.*)/
const definition = /^\s*(?:function\s+([\w.-]+)|([\w.-]+)\s*\(\s*\))/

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
  const values = new Map<string, string | undefined>()
  const functions = new Set<string>()
  const startup = startupNames.map((name) => textOf(join(home, name))).join('\n')
  for (const { text } of commandLines(startup)) {
    const [, name, word = ''] = assignment.exec(text) ?? []
    // The submitting shell has evaluated the conditions and commands of the file.
    if (name) values.set(name, env[name] ?? valueOf(word, (one) => values.get(one) ?? env[one]))
    const [, keyword, plain] = definition.exec(text) ?? []
    if (keyword ?? plain) functions.add((keyword ?? plain)!)
  }
  const lines = scan.scripts.flatMap((script) => script.lines.map(({ text }) => text))
  const own = new Set([...set, ...lines.flatMap((text) => assignment.exec(text)?.[1] ?? [])])
  for (const [, keyword, plain] of lines.map((text) => definition.exec(text) ?? []))
    functions.delete(keyword ?? plain ?? '')
  const named = new Set([...lines.join('\n').matchAll(/\$\{?(\w+)/g)].map(([, name]) => name))
  const variables: { name: string; value: string }[] = []
  const missing: string[] = []
  for (const [name, value] of values) {
    if (!named.has(name) || own.has(name) || providedNames.test(name) || isSessionVariable(name))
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

/** Returns undefined unless the word consists of text and known variables. */
function valueOf(word: string, known: (name: string) => string | undefined): string | undefined {
  const [, single, double, bare] =
    /^(?:'([^']*)'|"([^"`\\]*)"|([^\s"'`\\;()|&<>]*))\s*;?\s*$/.exec(word) ?? []
  if (single !== undefined) return single
  const value = (double ?? bare?.replace(/^~(?=\/|$)/, '$HOME'))?.replaceAll(
    /\$(?:\{(\w+)\}|(\w+))/g,
    (whole, braced?: string, plain?: string) => known((braced ?? plain)!) ?? whole,
  )
  return value?.includes('$') ? undefined : value
}

// [VAR-14] Finds the withheld variables that a job may use. Reading a variable is no system call, so
// a job counts as using one if a file that it runs or reads has its name.

import { readConstants } from '../../../../node/packing/elf-constants.ts'
import { readUntimed } from '../../../../node/packing/untimed-reads.ts'
import type { FileUses } from '../../../../protocol/rules/jobs/data/file-uses.ts'
import { generatedStartupFiles, systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import { attempt, statusOf } from '../../../submit/local-paths.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'

export interface WithheldVariable {
  readonly name: string
  /** Its value is the token of a service, which libraries name whether or not the job connects. */
  readonly isToken?: true
}

/** A larger file is data, unless it is a program. */
const textBytesMax = 8 * 2 ** 20

/**
 * Returns the first variable of which a text has the name, or a prefix such as "APP_". The user's source
 * code may have it in any case, whereas every library has such words as "token".
 */
export function mentionedIn(
  text: string,
  variables: readonly WithheldVariable[],
  isLibrary = false,
): string | undefined {
  // In compiled code, a string may be followed by the letter that marks the next one.
  const isCompiled = text.includes('\0')
  const [before, after] = isCompiled ? ['(?<![A-Z_])', '(?![A-Z_]{2})'] : ['(?<!\\w)', '(?!\\w)']
  return variables.find(({ name }) => {
    const prefixes = [...name.matchAll(/(?<=\w\w)_/g)].map(({ index }) => name.slice(0, index + 1))
    const patterns = [
      before + RegExp.escape(name) + after,
      ...prefixes.map((prefix) => `["'\\0]${RegExp.escape(prefix)}["'\\0]`),
    ]
    return new RegExp(patterns.join('|'), isCompiled || isLibrary ? '' : 'i').test(text)
  })?.name
}

/** Returns a withheld variable that a file of the record mentions, and that file. */
export function usedVariable(
  uses: FileUses,
  variables: readonly WithheldVariable[],
  { layers, home }: { readonly layers: readonly string[]; readonly home: string },
): { readonly name: string; readonly path: string } | undefined {
  const others = variables.filter(({ isToken }) => !isToken)
  for (const path of variables.length > 0 ? uses.paths : []) {
    // The task has read a generated file of this name, and not the one that defines the variable.
    if (generatedStartupFiles.some((name) => path === `${home}/${name}`)) continue
    const isLibrary = isUnder(path, layers) || systemDirectories.test(path)
    const sought = isLibrary ? others : variables
    const name =
      sought.length > 0 && uses.has(path, 'opened') && mentionedIn(textOf(path), sought, isLibrary)
    if (name) return { name, path }
  }
  return undefined
}

export function variableAdvice(name: string): string {
  return `if the job does not need it, run 'unset ${name}'; to send it, name it in --export, -v or --env`
}

function textOf(path: string): string {
  const status = attempt(() => statusOf(path))
  if (!status?.isFile()) return ''
  if (status.size <= textBytesMax) return attempt(() => readUntimed(path).toString('latin1')) ?? ''
  return [...(readConstants(path)?.values() ?? [])].join('\0')
}

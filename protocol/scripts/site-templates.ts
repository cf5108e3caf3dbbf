// Scripts that a site's administrator offers to everybody, which ask for what they need (see
// options/prompts.ts): the files `templates/NAME.sh` in the site's directory.

import { compareBytes } from '../base/ids.ts'
import { isAskLine, readAskLine, whyNoAnswer, type AskLine } from './options/prompts.ts'
import { firstCommandLine } from './options/script-lines.ts'

export const templatesDirectory = 'templates'
/** What people have saved of their own. */
export const ownTemplatesDirectory = 'own-templates'
const suffix = '.sh'

/** Undefined for a name that is none. */
export function templateFile(name: string): string | undefined {
  return /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(name) ? `${name}${suffix}` : undefined
}

/** Of the files of that directory, in order. */
export function templateNames(files: readonly string[]): readonly string[] {
  return files
    .filter((file) => file.endsWith(suffix))
    .map((file) => file.slice(0, -suffix.length))
    .filter((name) => templateFile(name) !== undefined)
    .toSorted(compareBytes)
    .slice(0, 100)
}

/** What a script asks, as far as it can be read. */
export function asksOf(script: string): readonly AskLine[] {
  const stop = firstCommandLine(script)
  return script
    .split('\n', stop === 0 ? undefined : stop)
    .filter(isAskLine)
    .map(readAskLine)
    .flatMap((read) => (read.ok ? [read.value] : []))
}

/** What is wrong with answers among the options that are given beside a script, by their names. */
export function wrongAnswers(
  asks: readonly AskLine[],
  said: readonly { readonly name: string; readonly value?: string | undefined }[],
): Readonly<Record<string, string>> {
  const wrong: Record<string, string> = {}
  for (const ask of asks) {
    const [option, begin] = ask.isVariable ? ['env', `${ask.name}=`] : [ask.name, '']
    const answer = said.findLast(({ name, value }) => name === option && value?.startsWith(begin))
    const fault = answer && whyNoAnswer(ask, answer.value!.slice(begin.length))
    if (fault !== undefined) wrong[ask.name] = fault
  }
  return wrong
}

// Handles job templates: scripts with prompts (see options/prompts.ts) that a site's administrator
// provides to all users, as `templates/NAME.sh` in the site's data directory.

import { clip } from '../base/clip.ts'
import { compareBytes } from '../base/ids.ts'
import { withoutInvisibles } from './encoding-check.ts'
import {
  checkPromptValue,
  isPromptLine,
  readPromptLine,
  type PromptLine,
} from './options/prompts.ts'
import { firstCommandLine, gridDirective } from './options/script-lines.ts'

export const templatesDirectory = 'templates'
/** Directory for the templates that users have saved. */
export const ownTemplatesDirectory = 'own-templates'
const suffix = '.sh'

/** Returns the file name of a template, or undefined if the name is invalid. */
export function templateFile(name: string): string | undefined {
  return /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(name) ? `${name}${suffix}` : undefined
}

/** Returns the sorted template names for the files in a template directory. */
export function templateNames(files: readonly string[]): readonly string[] {
  return files
    .filter((file) => file.endsWith(suffix))
    .map((file) => file.slice(0, -suffix.length))
    .filter((name) => templateFile(name) !== undefined)
    .toSorted(compareBytes)
    .slice(0, 100)
}

/** Returns the first comment before a script's commands that is not a directive; '' if none. */
export function templateDescription(script: string): string {
  const stop = firstCommandLine(script)
  const comment = script
    .split('\n', stop === 0 ? undefined : stop)
    .find((line) => /^# +\S/.test(line))
  return clip(comment?.slice(1).trim() ?? '', 200)
}

/** Returns the valid prompts of a script. */
export function promptsOf(script: string): readonly PromptLine[] {
  const stop = firstCommandLine(script)
  return script
    .split('\n', stop === 0 ? undefined : stop)
    .flatMap((text) => gridDirective(withoutInvisibles(text)) ?? [])
    .filter(isPromptLine)
    .map(readPromptLine)
    .flatMap((read) => (read.ok ? [read.value] : []))
}

/**
 * Validates the submitted options against a script's prompts. Returns the errors by prompt name.
 */
export function promptErrors(
  prompts: readonly PromptLine[],
  submitted: readonly { readonly name: string; readonly value?: string | undefined }[],
): Readonly<Record<string, string>> {
  const errors: Record<string, string> = {}
  for (const prompt of prompts) {
    const [option, prefix] = prompt.isVariable ? ['env', `${prompt.name}=`] : [prompt.name, '']
    const given = submitted.findLast(
      ({ name, value }) => name === option && value?.startsWith(prefix),
    )
    const error = given && checkPromptValue(prompt, given.value!.slice(prefix.length))
    if (error !== undefined) errors[prompt.name] = error
  }
  return errors
}

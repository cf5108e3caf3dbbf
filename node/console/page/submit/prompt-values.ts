// Stores the values for a script's prompts as ordinary options: either a gridnode option, or a
// variable on its own line in the `env` option.

import type { PromptLine } from '../../../../protocol/scripts/options/prompts.ts'

type Options = Readonly<Record<string, string>>

/** Returns the value entered for a prompt; '' if the default applies. */
export function promptValue(options: Options, { name, isVariable }: PromptLine): string {
  if (!isVariable) return options[name] ?? ''
  return (
    linesOf(options)
      .findLast((line) => line.startsWith(`${name}=`))
      ?.slice(name.length + 1) ?? ''
  )
}

export function withPromptValue(
  options: Options,
  { name, isVariable }: PromptLine,
  value: string,
): Options {
  if (!isVariable) return { ...options, [name]: value }
  const lines = linesOf(options).filter((line) => !line.startsWith(`${name}=`))
  if (value !== '') lines.push(`${name}=${value}`)
  return { ...options, env: lines.join('\n') }
}

/** Returns the options without the prompt values. */
export function withoutPromptValues(options: Options, prompts: readonly PromptLine[]): Options {
  return prompts.reduce((left, prompt) => withPromptValue(left, prompt, ''), options)
}

function linesOf({ env = '' }: Options): string[] {
  return env === '' ? [] : env.split('\n')
}

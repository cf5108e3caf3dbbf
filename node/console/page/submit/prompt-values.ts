// Answers to what a script asks are options like others: of gridnode, or variables of the script,
// which stand in the option `env`, a line each.

import type { AskLine } from '../../../../protocol/scripts/options/prompts.ts'

type Options = Readonly<Record<string, string>>

/** '' when the default counts. */
export function answerIn(options: Options, { name, isVariable }: AskLine): string {
  if (!isVariable) return options[name] ?? ''
  return (
    linesOf(options)
      .findLast((line) => line.startsWith(`${name}=`))
      ?.slice(name.length + 1) ?? ''
  )
}

export function withAnswer(
  options: Options,
  { name, isVariable }: AskLine,
  answer: string,
): Options {
  if (!isVariable) return { ...options, [name]: answer }
  const lines = linesOf(options).filter((line) => !line.startsWith(`${name}=`))
  if (answer !== '') lines.push(`${name}=${answer}`)
  return { ...options, env: lines.join('\n') }
}

/** What was said besides the answers. */
export function withoutAnswers(options: Options, asks: readonly AskLine[]): Options {
  return asks.reduce((left, ask) => withAnswer(left, ask, ''), options)
}

function linesOf({ env = '' }: Options): string[] {
  return env === '' ? [] : env.split('\n')
}

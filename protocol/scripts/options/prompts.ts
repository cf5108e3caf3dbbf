// Parses `#GRID-ASK` lines, with which a script prompts the submitting user for values:
//
//     #GRID-ASK cores "How many cores?" 4 1-64
//     #GRID-ASK MODEL "Which model?" small small,large
//
// An uppercase name sets an environment variable; any other name sets a gridnode option. A value is
// never substituted into the script text [SCRIPT-6]. If the user enters none, the default applies.

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { integerIn } from './job-options.ts'
import { directiveNames, type OptionName } from './option-table.ts'
import { splitWords } from './script-lines.ts'

export interface PromptLine {
  /** The name of an option or a variable. */
  readonly name: string
  readonly isVariable: boolean
  readonly question: string
  /** The default; '' for none. */
  readonly value: string
  /** The allowed range of integers. */
  readonly range?: readonly [from: number, to: number]
  readonly choices?: readonly string[]
}

const directive = '#GRID-ASK'
/** These options may be repeated, so they cannot be prompted for. */
const lists: readonly OptionName[] = ['in', 'out', 'env']
const promptable: readonly string[] = directiveNames.filter((name) => !lists.includes(name))

export function isPromptLine(text: string): boolean {
  return text.startsWith(directive) && /^(\s|$)/.test(text.slice(directive.length))
}

export function readPromptLine(text: string): Outcome<PromptLine, string> {
  const words = splitWords(text.slice(directive.length))
  if (!words) return refuse('unterminated quote')
  const [name = '', question = '', value = '', allowed = '', ...more] = words
  if (question === '' || more.length > 0) {
    return refuse(`expected ${directive} NAME "PROMPT" [DEFAULT [CHOICES]]`)
  }
  const isVariable = /^[A-Z_][A-Z0-9_]{0,63}$/.test(name)
  if (!isVariable && !promptable.includes(name)) {
    return refuse(
      'expected an option such as cores, or an uppercase variable such as STEPS, got ' +
        `'${name.slice(0, 64)}'`,
    )
  }
  const [, from, to] = /^([0-9]{1,15})-([0-9]{1,15})$/.exec(allowed) ?? []
  const prompt: PromptLine = {
    name,
    isVariable,
    question,
    value,
    ...(from !== undefined
      ? { range: [Number(from), Number(to)] }
      : allowed !== '' && { choices: allowed.split(',') }),
  }
  const error = value === '' ? undefined : checkPromptValue(prompt, value)
  return error === undefined ? ok(prompt) : refuse(`invalid default: ${error}`)
}

/** Validates a value for a prompt. Returns an error message, or undefined if it is allowed. */
export function checkPromptValue({ range, choices }: PromptLine, text: string): string | undefined {
  if (range) {
    const [from, to] = range
    const isIn = integerIn(text, { min: from, max: to }) !== undefined
    return isIn ? undefined : `expected an integer from ${from} to ${to}, got '${text}'`
  }
  return !choices || choices.includes(text)
    ? undefined
    : `expected one of ${choices.join(', ')}, got '${text}'`
}

// Reads `#GRID-ASK` lines, by which a script asks whoever hands it in:
//
//     #GRID-ASK cores "How many cores?" 4 1-64
//     #GRID-ASK MODEL "Which model?" small small,large
//
// A name in capitals is a variable of the script, another one an option of gridnode. So an answer
// is never put into the text of a script [SCRIPT-6]. Without an answer the default counts.

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { ownOptionNames } from './native-options.ts'
import { splitWords } from './script-lines.ts'

export interface AskLine {
  /** Of an option, or of a variable. */
  readonly name: string
  readonly isVariable: boolean
  readonly question: string
  /** The default; '' for none. */
  readonly value: string
  /** Of whole numbers. */
  readonly range?: readonly [from: number, to: number]
  readonly choices?: readonly string[]
}

const directive = '#GRID-ASK'
/** These may be given several times, and so have no one answer. */
const lists: readonly string[] = ['in', 'out', 'env']

export function isAskLine(text: string): boolean {
  return text.startsWith(directive) && /^(\s|$)/.test(text.slice(directive.length))
}

export function readAskLine(text: string): Outcome<AskLine, string> {
  const words = splitWords(text.slice(directive.length))
  if (!words) return refuse('a quote that is not closed')
  const [name = '', question = '', value = '', answers = '', ...more] = words
  if (question === '' || more.length > 0) {
    return refuse(`expected ${directive} NAME "QUESTION" DEFAULT ANSWERS, the last two if you like`)
  }
  const isVariable = /^[A-Z_][A-Z0-9_]{0,63}$/.test(name)
  if (!isVariable && (lists.includes(name) || !ownOptionNames.includes(name))) {
    return refuse(
      'expected an option such as cores, or a variable in capitals such as STEPS, got ' +
        `'${name.slice(0, 64)}'`,
    )
  }
  const [, from, to] = /^([0-9]{1,15})-([0-9]{1,15})$/.exec(answers) ?? []
  const ask: AskLine = {
    name,
    isVariable,
    question,
    value,
    ...(from !== undefined
      ? { range: [Number(from), Number(to)] }
      : answers !== '' && { choices: answers.split(',') }),
  }
  const fault = value === '' ? undefined : whyNoAnswer(ask, value)
  return fault === undefined ? ok(ask) : refuse(`the default: ${fault}`)
}

/** Undefined when the question allows this answer. */
export function whyNoAnswer({ range, choices }: AskLine, text: string): string | undefined {
  if (range) {
    const [from, to] = range
    const isIn = /^[0-9]{1,15}$/.test(text) && Number(text) >= from && Number(text) <= to
    return isIn ? undefined : `expected a whole number from ${from} to ${to}, got '${text}'`
  }
  return !choices || choices.includes(text)
    ? undefined
    : `expected one of ${choices.join(', ')}, got '${text}'`
}

// [SCRIPT-2] Finds the lines that look like directives, but have no effect because of their
// spelling or position. A line that starts with ## is disabled on purpose.

import { isTypoOf } from '../../base/nearest.ts'
import { firstCommandLine, gridDirective, otherDashes } from './script-lines.ts'

export interface MisplacedDirective {
  readonly line: number
  /** The correct prefix, such as `#GRID`. */
  readonly option: string
  readonly why: string
  /** The text after the prefix. */
  readonly rest: string
  /** The line seems to belong to another script, which this one writes. */
  readonly isEmbedded: boolean
}

const prefixes = ['GRID', 'SBATCH', 'PBS', 'BSUB', '$']
const lookalike = new RegExp(
  `^(\\s*)(#[\\s!]*)([A-Za-z]{3,7}|\\$)(:?)\\s*(?=[-${otherDashes}]{1,2}[A-Za-z])`,
)
const hereDocument = /(?<!<)<<-?\s*["'\\]?([A-Za-z_][\w-]*)/

export function misplacedDirectives(script: string): MisplacedDirective[] {
  const stop = firstCommandLine(script)
  const late = `it follows the first command (line ${stop}), where directives end`
  let delimiter: string | undefined
  let followsShebang = false
  return script.split('\n').flatMap((text, index): MisplacedDirective[] => {
    const line = index + 1
    const isLate = stop > 0 && line > stop
    if (delimiter !== undefined) {
      if (text.trim() === delimiter) delimiter = undefined
    } else if (stop > 0 && line >= stop) {
      if (!/^\s*#/.test(text)) delimiter = hereDocument.exec(text)?.[1]
      followsShebang ||= text.includes('#!/')
    }
    const isEmbedded = delimiter !== undefined || followsShebang
    const grid = gridDirective(text)
    if (grid !== undefined) {
      const rest = grid.slice('#GRID'.length)
      return isLate ? [{ line, option: '#GRID', why: late, rest, isEmbedded }] : []
    }
    const found = isEmbedded ? undefined : readLookalike(text, isLate ? late : undefined)
    return found ? [{ line, ...found, isEmbedded }] : []
  })
}

/** @param late the reason for a line that follows the first command */
function readLookalike(
  text: string,
  late: string | undefined,
): Pick<MisplacedDirective, 'option' | 'why' | 'rest'> | undefined {
  const [start = '', indent, mark = '', word = '', colon] = lookalike.exec(text) ?? []
  const isUpper = word === word.toUpperCase()
  const prefix =
    prefixes.find((one) => one === word.toUpperCase()) ??
    prefixes.find((one) => one.length > 3 && isUpper && mark === '#' && isTypoOf(word, one))
  if (prefix === undefined) return undefined
  const rest = text.slice(start.length)
  // Comments often quote a command, as in "# sbatch --hold job.sh", or are prose: "# grid-based".
  const isProse = prefix === 'GRID' ? !rest.startsWith('--') : mark !== '#' || late !== undefined
  if (!isUpper && isProse) return undefined
  const option = `#${prefix}`
  const written = `${mark}${word}${colon}`
  // LSF allows blanks after the #. It and Grid Engine read the entire script.
  const isSpelled = (prefix === 'BSUB' ? written.replaceAll(/\s/g, '') : written) === option
  if (late !== undefined && prefix !== 'BSUB' && prefix !== '$') return { option, why: late, rest }
  if (!isSpelled) return { option, why: `it is written as '${written.slice(0, 40)}'`, rest }
  return indent !== '' && prefix !== 'PBS' && prefix !== 'BSUB'
    ? { option, why: 'it does not start in the first column', rest }
    : undefined
}

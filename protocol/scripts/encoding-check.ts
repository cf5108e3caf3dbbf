// Finds invisible characters that make a script unusable: a byte order mark, or line ends that a
// shell does not recognize.

import type { DirectiveFault } from './options/reading.ts'

/** The second form is the mark in a script that is read with one character for each byte. */
const byteOrderMark = /^(?:\ufeff|\u00ef\u00bb\u00bf)/

export function encodingFault(script: string): DirectiveFault | undefined {
  const carriageReturn = script.indexOf('\r\n')
  if (carriageReturn >= 0) {
    const line = script.slice(0, carriageReturn).split('\n').length
    const detail =
      'a DOS line break (CR LF), which shells do not understand; ' +
      "convert the script: sed -i 's/\\r$//' SCRIPT"
    return { reason: 'carriage_returns', line, option: '', detail }
  }
  // A CR within a command may be data. In a first line that is a comment it hides the rest.
  const text = script.trimEnd()
  if (/^\s*#[^\n]*\r/.test(text) || (text.includes('\r') && !text.includes('\n'))) {
    const detail =
      'lines end with a carriage return (CR) alone, which shells do not ' +
      "understand; convert the script: sed -i 's/\\r/\\n/g' SCRIPT"
    return { reason: 'carriage_returns', line: 1, option: '', detail }
  }
  if (!byteOrderMark.test(script)) return undefined
  const detail =
    'the script begins with an invisible byte order mark; ' +
    "remove it: sed -i '1s/^\\xEF\\xBB\\xBF//' SCRIPT"
  return { reason: 'no_shebang', line: 1, option: '', detail }
}

// Detects invisible characters that make a script unusable: a byte order mark, or line endings that
// shells do not recognize. Removes those that only disturb directives.

import type { DirectiveError } from './options/parser-state.ts'

/** The second alternative is the mark in a script that is decoded as one character per byte. */
const byteOrderMark = /^(?:\ufeff|\u00ef\u00bb\u00bf)/

/** Zero-width characters, then two of them in a script that is decoded as one character per byte. */
const zeroWidth = /[\u200b\u200e\u200f\u2060\ufeff]|\u00e2\u0080\u008b|\u00ef\u00bb\u00bf/g
const noBreakSpace = /\u00c2?\u00a0|[\u2007\u202f]/g

/** Returns the text from which directives are read. Copying from a web page adds such characters. */
export function withoutInvisibles(script: string): string {
  return script.replaceAll(zeroWidth, '').replaceAll(noBreakSpace, ' ')
}

export function encodingError(script: string): DirectiveError | undefined {
  const carriageReturn = script.indexOf('\r\n')
  if (carriageReturn >= 0) {
    const line = script.slice(0, carriageReturn).split('\n').length
    const detail =
      'DOS line ending (CR LF), which shells do not support; convert the script: sed -i ' +
      "'s/\\r$//' SCRIPT"
    return { reason: 'carriage_returns', line, option: '', detail }
  }
  // A CR within a command may be data, but in a leading comment line it hides the rest.
  const text = script.trimEnd()
  if (/^\s*#[^\n]*\r/.test(text) || (text.includes('\r') && !text.includes('\n'))) {
    const detail =
      'lines end with a bare carriage return (CR), which shells do not support; convert the ' +
      "script: sed -i 's/\\r/\\n/g' SCRIPT"
    return { reason: 'carriage_returns', line: 1, option: '', detail }
  }
  if (!byteOrderMark.test(script)) return undefined
  const detail =
    'the script starts with an invisible byte order mark; remove it: sed -i ' +
    "'1s/^\\xEF\\xBB\\xBF//' SCRIPT"
  return { reason: 'no_shebang', line: 1, option: '', detail }
}

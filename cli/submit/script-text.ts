// Decodes a script and encodes it for the job document, which is UTF-8. A script in another
// encoding is decoded as Latin-1, one character per byte, which suffices because directives are
// ASCII. The job then carries a wrapper script that restores the original bytes at the host and
// runs them.

import { fromUtf8 } from '../../protocol/base/encoding.ts'

export interface ScriptText {
  /** If not `isUtf8`, each character is one byte. */
  readonly text: string
  readonly isUtf8: boolean
}

/** A script as it was read. */
export interface ScriptSource extends ScriptText {
  /** Undefined for standard input. */
  readonly path: string | undefined
}

/** Decodes a script. Returns undefined for a binary file, which is recognized by its NUL bytes. */
export function scriptText(bytes: Uint8Array): ScriptText | undefined {
  if (bytes.includes(0)) return undefined
  const text = fromUtf8(bytes)
  return { text: text ?? Buffer.from(bytes).toString('latin1'), isUtf8: text !== undefined }
}

/** Converts text to one character per byte, for insertion into a script that is not UTF-8. */
export function inBytes(text: string): string {
  return Buffer.from(text, 'utf8').toString('latin1')
}

/** Returns the script text for the job document. */
export function carriedScript({ text, isUtf8 }: ScriptText): string {
  if (isUtf8) return text
  const escaped = text.replaceAll(/[\\\u0080-\u00ff]/g, (character) =>
    character === '\\' ? '\\\\' : `\\0${character.charCodeAt(0).toString(8)}`,
  )
  const end = `GRIDNODE_END_${text.length}`
  // printf stops at \c, which protects a trailing newline from the command substitution.
  return `#!/bin/sh
# The script is not UTF-8: this restores its original bytes.
printf %b "$(cat <<'${end}'
${escaped}\\c
${end}
)" >"$0.own" && chmod 700 "$0.own" && exec "$0.own" "$@"
`
}

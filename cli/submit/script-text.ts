// Reads a script's bytes as text, and makes the text that a job carries for them. A job's document
// is UTF-8. A script in another encoding is read with one character for each byte (Latin-1),
// because its directives are plain ASCII anyway. The job then carries a shell script that writes
// the original bytes at the host, and runs them.

export interface ScriptText {
  /** If not `isUtf8`, each character is one byte. */
  readonly text: string
  readonly isUtf8: boolean
}

/** Undefined for a program, which has zero bytes and is not read by a shell. */
export function scriptText(bytes: Uint8Array): ScriptText | undefined {
  if (bytes.includes(0)) return undefined
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    return { text, isUtf8: true }
  } catch {
    return { text: Buffer.from(bytes).toString('latin1'), isUtf8: false }
  }
}

/** Reads a part of a script that is not UTF-8, with one character for each byte. */
export function inBytes(text: string): string {
  return Buffer.from(text, 'utf8').toString('latin1')
}

/** The text that the job carries. */
export function carriedScript({ text, isUtf8 }: ScriptText): string {
  if (isUtf8) return text
  const escaped = text.replaceAll(/[\\\u0080-\u00ff]/g, (character) =>
    character === '\\' ? '\\\\' : `\\0${character.charCodeAt(0).toString(8)}`,
  )
  const end = `GRIDNODE_END_${text.length}`
  // printf writes nothing after \c, so a line break at the end is kept.
  return `#!/bin/sh
# The script is not UTF-8: its bytes are written anew.
printf %b "$(cat <<'${end}'
${escaped}\\c
${end}
)" >"$0.own" && chmod 700 "$0.own" && exec "$0.own" "$@"
`
}

// Quotes shell arguments, for generated scripts and for commands that a user pastes into a shell.

/**
 * Escapes a shell word. Prefers backslashes, because messages enclose entire commands in quotes.
 */
export function shellWord(word: string): string {
  if (word === '' || word.includes('\n')) return singleQuoted(word)
  return word.replaceAll(/[^\p{L}\p{N}_./:@%+=,-]/gu, '\\$&')
}

/** Single-quotes a shell word if necessary, for scripts and for commands displayed on their own. */
export function quotedWord(word: string): string {
  // Some shells expand a leading `=` to the path of a program.
  return /^(?!=)[\p{L}\p{N}_./:@%+=,-]+$/u.test(word) ? word : singleQuoted(word)
}

export function singleQuoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`
}

// Quotes shell arguments, so that a command in a message can be pasted into a shell.

/**
 * Escapes a shell word. Prefers backslashes, because messages enclose entire commands in quotes.
 */
export function shellWord(word: string): string {
  if (word === '' || word.includes('\n')) return `'${word.replaceAll("'", "'\\''")}'`
  return word.replaceAll(/[^\p{L}\p{N}_./:@%+=,-]/gu, '\\$&')
}

/** Single-quotes a shell word if necessary, for commands that are displayed on their own. */
export function quotedWord(word: string): string {
  // Some shells expand a leading `=` to the path of a program.
  return /^(?!=)[\p{L}\p{N}_./:@%+=,-]+$/u.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}

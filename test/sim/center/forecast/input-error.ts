// The error of a forecast whose input the user must correct.

export class InputError extends Error {}

/** Quotes a value from a file for a message. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text)
}

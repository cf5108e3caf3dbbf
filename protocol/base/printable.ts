// Sanitizes untrusted text for display on a single line.

/** Control characters, including bidirectional text controls. */
export const controlCharacters =
  /[\u0000-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g

/** Replaces control characters, so that untrusted text cannot control the terminal. */
export function printable(text: string): string {
  return text.replace(controlCharacters, '?')
}

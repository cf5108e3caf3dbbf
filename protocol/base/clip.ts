// Truncates external text, such as scheduler messages, so that it fits in a document.

/** Abbreviates a long value with an ellipsis, for quoting in a message. */
export function abbreviate(text: string): string {
  return text.length <= 100 ? text : `${clip(text, 80)}…`
}

/** Truncates `text` to at most `bytesMax` bytes of well-formed UTF-8, at a character boundary. */
export function clip(text: string, bytesMax: number): string {
  const wellFormed = text.slice(0, bytesMax + 1).toWellFormed()
  if (Buffer.byteLength(wellFormed) <= bytesMax) return wellFormed
  let [bytes, end] = [0, 0]
  for (const character of wellFormed) {
    bytes += Buffer.byteLength(character)
    if (bytes > bytesMax) break
    end += character.length
  }
  return wellFormed.slice(0, end)
}

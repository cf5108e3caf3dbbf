// Extracts the comments on record fields from the source, for the formats reference. It relies on
// the source layout: two spaces per level, with each comment above its field.

import { read } from '../pages.ts'

/** Returns each field's comment, keyed by path, such as `jobDocumentShape.streams.join`. */
export function fieldComments(path: string): ReadonlyMap<string, string> {
  const comments = new Map<string, string>()
  let above: { readonly indent: number; readonly name: string }[] = []
  let comment = ''
  for (const line of read(path).split('\n')) {
    const text = line.trim()
    const indent = line.length - line.trimStart().length
    if (text.startsWith('/**') || text.startsWith('*')) {
      if (text.startsWith('/**')) comment = ''
      comment += ` ${text.replace(/^(\/\*\*|\*\/|\*)/, '').replace(/\*\/$/, '').trim()}`
      continue
    }
    const name = indent === 0
      ? /^(?:export )?const (\w+)/.exec(text)?.[1]
      : /^(\w+)(?::|,$)/.exec(text)?.[1]
    if (name !== undefined) {
      above = [...above.filter((one) => one.indent < indent), { indent, name }]
      const place = above.map((one) => one.name).join('.')
      if (comment.trim() !== '') comments.set(place, comment.trim())
    }
    comment = ''
  }
  return comments
}

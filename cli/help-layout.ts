// Fits a help topic into 80 columns. Topics are assembled from tables and from text that is wrapped
// at the width of the source code.

import { wrap } from './base/command.ts'

const width = 80
/** A line is continued by the next one if that line's first word would have ended past this column. */
const continuedPast = 84

/** A paragraph, or a row whose last column starts after `prefix`. */
interface Item {
  readonly prefix: string
  readonly lines: string[]
}

/** Rewraps the paragraphs and rows that are too wide. A program, from `#!` on, stays unchanged. */
export function fitTopic(text: string): string {
  return text
    .split(/(^#![^]*?\n)(?=\n[A-Z])/m)
    .map((part) => (part.startsWith('#!') ? part : itemsOf(part).map(itemText).join('\n')))
    .join('')
}

function itemsOf(text: string): readonly Item[] {
  const items: Item[] = []
  for (const line of text.split('\n')) {
    const [prefix] = /^ +\S.{0,44}? {2,}(?=\S)|^ */.exec(line)!
    const [word = ''] = line.trim().split(' ')
    const last = items.at(-1)
    const isAligned = last !== undefined && word !== '' && prefix === ' '.repeat(last.prefix.length)
    if (isAligned && `${last.lines.at(-1)} ${word}`.length > continuedPast) last.lines.push(line)
    else items.push({ prefix, lines: [line] })
  }
  return items
}

function itemText({ prefix, lines }: Item): string {
  if (lines.every((line) => line.length <= width)) return lines.join('\n')
  const wrapped = wrap(lines.join(' ').slice(prefix.length), width - prefix.length)
  return prefix + wrapped.join(`\n${' '.repeat(prefix.length)}`)
}

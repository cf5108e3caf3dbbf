// Collects the values in valid inputs by their format: ids, names, amounts, and notes of each kind.
// A field that is replaced with another value of the same format passes every format check.

import type { Random } from '../sim/random.ts'

export interface Pool {
  /** Returns another string of the same format, if there is one. */
  like(text: string, random: Random): string
  /** Returns any string, number or list that occurred in a document. */
  text(random: Random): string
  number(random: Random): number
  note(random: Random): string
  /** The sites whose keys sign mutated notes. */
  readonly signers: ReadonlySet<string>
}

const perLookMax = 400

export function lookOf(text: string): string {
  if (isNote(text)) return `note ${text.slice(0, text.indexOf('\n'))}`
  if (/^[0-9a-f]+$/.test(text) && text.length >= 12) return `hex ${text.length}`
  if (/^[0-9]+$/.test(text)) return 'digits'
  if (/^[a-z0-9.-]+\.example$/.test(text)) return 'site'
  if (text.startsWith('{')) return 'json'
  return text.length < 24 ? 'word' : 'other'
}

export function isNote(text: string): boolean {
  return text.includes('\n\n— ')
}

const everybody: ReadonlySet<string> = new Set([
  ...'abcdefgh'.split('').map((letter) => `site-${letter}.example`),
  'ada',
])

/** Collects all values in `inputs`, which may be JSON, notes, or other text. */
export function poolOf(inputs: readonly string[], signers = everybody): Pool {
  const looks = new Map<string, Set<string>>()
  const numbers = new Set<number>([0])
  const addText = (text: string): void => {
    const look = lookOf(text)
    const known = looks.get(look) ?? new Set()
    looks.set(look, known)
    if (known.size >= perLookMax || known.has(text)) return
    known.add(text)
    if (look === 'json') addJson(text)
    if (look.startsWith('note ')) for (const line of text.split('\n')) addJson(line)
  }
  const addJson = (text: string): void => {
    if (!/^[[{]/.test(text)) return
    try {
      addValue(JSON.parse(text))
    } catch {
      // The text is not valid JSON.
    }
  }
  const addValue = (value: unknown): void => {
    if (typeof value === 'string') addText(value)
    else if (typeof value === 'number' && numbers.size < perLookMax) numbers.add(value)
    else if (typeof value === 'object' && value !== null) {
      for (const member of Object.values(value)) addValue(member)
    }
  }
  for (const input of inputs) {
    addText(input)
    addJson(input)
  }
  const all = [...looks].map(([look, texts]) => ({ look, texts: [...texts] }))
  const byLook = new Map(all.map(({ look, texts }) => [look, texts]))
  const notes = all.filter(({ look }) => look.startsWith('note '))
  const allNumbers = [...numbers]
  return {
    signers,
    like: (text, random) => random.pick(byLook.get(lookOf(text)) ?? [text]),
    text: (random) => (all.length === 0 ? '' : random.pick(random.pick(all).texts)),
    number: (random) => random.pick(allNumbers),
    note: (random) => (notes.length === 0 ? '' : random.pick(random.pick(notes).texts)),
  }
}

// Mutates documents: it swaps, removes and adds fields, sets numbers to their extremes, repeats
// lists, and substitutes notes of other kinds and sites. It also signs the result with the real
// key, as any member could, so that only the content is invalid.

import { isKeyName, signNote, type Signer } from '../../protocol/base/note.ts'
import type { Random } from '../sim/random.ts'
import { keyFor } from '../sim/site/identity.ts'
import { mutatedCharactersMax, mutateText } from './mutate.ts'
import { isNote, type Pool } from './pool.ts'

const safe = Number.MAX_SAFE_INTEGER
const ends = [
  0,
  1,
  2,
  -1,
  255,
  256,
  999,
  1_000,
  1_001,
  65_536,
  1_000_000,
  2 ** 31,
  2 ** 32,
  1e9,
  1e12,
  safe,
  safe - 1,
  safe + 1,
  8_640_000_000_000_000,
  1.5,
  1e21,
  -safe,
]
const amounts = [
  '0',
  '1',
  '-1',
  '01',
  '',
  '1000000',
  '9223372036854775807',
  '9223372036854775808',
  '9007199254740993',
  '9'.repeat(30),
]
const taskRanges = [
  '',
  '0',
  '1-4',
  '0-999',
  '0-1000',
  '0-99999',
  '0-999999999',
  '999999999',
  '0-1000000000',
  '4-1',
  Array.from({ length: 9_000 }, (_, at) => 2 * at).join(','),
]
const keys = ['kind', 'a', 'constructor', '__proto__', 'to_string', 'n', 'site', 'A', 'kind_']

type Parent = { [key: string]: unknown } | unknown[]
interface Place {
  readonly parent: Parent
  readonly key: string
}

/** Mutates an input, which may be JSON, a note, or any other text. */
export function mutateDocument(text: string, random: Random, pool: Pool): string {
  if (isNote(text) && !/^[[{]/.test(text)) return mutateNote(text, random, pool)
  const lines = text.split('\n')
  const at = random.int(lines.length)
  const value = parsed(lines[at] as string)
  if (typeof value !== 'object' || value === null) {
    return mutateText(text, random, [pool.text(random)])
  }
  lines[at] = canonical(mutateValue(value, random, pool))
  return lines.join('\n')
}

/** Returns a copy with one to three mutations. */
export function mutateValue(value: object, random: Random, pool: Pool): unknown {
  const root: Parent = { value: structuredClone(value) }
  for (let left = random.pick([1, 1, 2, 3]); left > 0; left--) {
    const places: Place[] = []
    collect(root, places)
    const place = random.pick(places)
    changePlace(place, places, random, pool)
  }
  return root['value']
}

const placesMax = 5_000

function collect(parent: Parent, places: Place[]): void {
  for (const key of Object.keys(parent)) {
    if (places.length >= placesMax) return
    places.push({ parent, key })
    const value = get({ parent, key })
    if (typeof value === 'object' && value !== null) collect(value as Parent, places)
  }
}

function get({ parent, key }: Place): unknown {
  return (parent as { [key: string]: unknown })[key]
}

function set({ parent, key }: Place, value: unknown): void {
  Object.defineProperty(parent, key, {
    value,
    writable: true,
    enumerable: true,
    configurable: true,
  })
}

function changePlace(place: Place, places: readonly Place[], random: Random, pool: Pool): void {
  const { parent, key } = place
  const value = get(place)
  if (random.bernoulli(880)) {
    if (typeof value === 'string') return set(place, changedText(value, random, pool))
    if (typeof value === 'number') return set(place, changedNumber(value, random, pool))
    if (Array.isArray(value)) return set(place, changedList(value, random, pool))
  }
  switch (random.int(6)) {
    case 0:
      if (Array.isArray(parent)) parent.splice(Number(key), 1)
      else if (key !== 'value') delete parent[key]
      return undefined
    case 1:
      return set(place, random.pick([0, '', [], {}, pool.text(random), [value], { a: value }]))
    case 2: {
      const isRecord = typeof value === 'object' && value !== null && !Array.isArray(value)
      const into = isRecord ? (value as Parent) : parent
      if (Array.isArray(into)) return undefined
      return set({ parent: into, key: random.pick(keys) }, random.pick([1, '', pool.text(random)]))
    }
    case 3:
      return set(place, nested(value, random))
    default: {
      const other = random.pick(places)
      const there = get(other)
      // Swapping a value with its ancestor would create a cycle.
      if (holds(value, other.parent) || holds(there, parent)) return undefined
      set(place, structuredClone(there))
      return random.bernoulli(500) ? set(other, structuredClone(value)) : undefined
    }
  }
}

function holds(value: unknown, inner: Parent): boolean {
  if (typeof value !== 'object' || value === null) return false
  return value === inner || Object.values(value).some((member) => holds(member, inner))
}

function nested(value: unknown, random: Random): unknown {
  let deep = value
  for (let left = random.pick([1, 11, 12, 13, 200]); left > 0; left--) deep = [deep]
  return deep
}

function changedNumber(value: number, random: Random, pool: Pool): number {
  switch (random.int(4)) {
    case 0:
      return value + random.pick([-1, 1, 1_000, -1_000])
    case 1:
      return pool.number(random)
    default:
      return random.pick(ends)
  }
}

function changedText(value: string, random: Random, pool: Pool): string {
  if (isNote(value)) {
    if (random.bernoulli(150)) return pool.note(random)
    return random.bernoulli(100) ? pool.like(value, random) : mutateNote(value, random, pool)
  }
  if (/^[0-9]{1,19}$/.test(value) && random.bernoulli(600)) return random.pick(amounts)
  if (/^[0-9,-]{0,99}$/.test(value) && random.bernoulli(400)) return random.pick(taskRanges)
  switch (random.int(5)) {
    case 0:
    case 1:
    case 2:
      return pool.like(value, random)
    case 3:
      return value.startsWith('{') ? mutateDocument(value, random, pool) : pool.text(random)
    default:
      return mutateText(value, random, [pool.text(random)])
  }
}

function changedList(value: readonly unknown[], random: Random, pool: Pool): unknown[] {
  const copy = [...value]
  switch (random.int(6)) {
    case 0:
      return []
    case 1:
      return copy.reverse()
    case 2:
      return copy.length > 10_000 ? copy : [...copy, ...structuredClone(copy)]
    case 3:
      return [...copy, pool.text(random)]
    case 4:
      return copy.slice(random.int(copy.length + 1))
    default: {
      const most = mutatedCharactersMax / (1 + (JSON.stringify(copy)?.length ?? 0))
      const times = Math.min(random.pick([17, 65, 300, 1_001]), copy.length * Math.ceil(most))
      // Clone each element, so that mutating one does not mutate all.
      return Array.from({ length: times }, (_, at) => structuredClone(copy[at % copy.length]))
    }
  }
}

/** Mutates the text and signs it again, or mutates the note itself. */
export function mutateNote(note: string, random: Random, pool: Pool): string {
  const split = note.lastIndexOf('\n\n')
  if (split < 0 || random.bernoulli(150)) return mutateText(note, random, [pool.note(random)])
  const text = note.slice(0, split + 1)
  const signer = signerNamed(/^— (\S+) /.exec(note.slice(split + 2))?.[1] ?? '', pool)
  const changed = random.bernoulli(80)
    ? otherKind(text, random, pool)
    : changedLines(text, random, pool)
  const other = `site-${random.pick(['a', 'b', 'c'])}.example/gridnode/s1`
  const by = random.bernoulli(60) ? signerNamed(other, pool) : signer
  if (!by || random.bernoulli(50)) return `${changed}${note.slice(split + 1)}`
  return signed(changed, by) ?? `${changed}${note.slice(split + 1)}`
}

function changedLines(text: string, random: Random, pool: Pool): string {
  const lines = text.split('\n')
  const at = lines.findIndex((line) => line.startsWith('{'))
  const value = at < 0 ? undefined : parsed(lines[at] as string)
  if (typeof value !== 'object' || value === null) return mutateText(text, random, [])
  lines[at] = canonical(mutateValue(value, random, pool))
  return lines.join('\n')
}

/** Use the body of one kind with the name of another. */
function otherKind(text: string, random: Random, pool: Pool): string {
  const other = pool.note(random)
  const first = other.slice(0, other.indexOf('\n'))
  return first + text.slice(text.indexOf('\n'))
}

function signed(text: string, signer: Signer): string | undefined {
  const fits = text.endsWith('\n') && !/[\x00-\x09\x0b-\x1f]/.test(text) && text.isWellFormed()
  return fits ? signNote(text, signer) : undefined
}

/** Returns the real key of one of the test sites, or of their user. */
function signerNamed(name: string, { signers }: Pool): Signer | undefined {
  const [owner = '', gridnode, third = '', fourth] = name.split('/')
  if (gridnode !== 'gridnode' || !signers.has(owner) || !isKeyName(name)) return undefined
  const use =
    fourth !== undefined
      ? 'log'
      : third === 'root'
        ? 'root'
        : third === 'user'
          ? 'user'
          : /^w[0-9]+$/.test(third)
            ? 'witness'
            : 'statement'
  return { name, key: keyFor(owner, use) }
}

const depthMax = 400

/**
 * Returns undefined if the text is not JSON, or is nested so deeply that traversing it would
 * overflow the stack.
 */
function parsed(text: string): unknown {
  if (!/^[[{]/.test(text) || depthOf(text) > depthMax) return undefined
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function depthOf(text: string): number {
  let [depth, deepest] = [0, 0]
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === 0x5b || code === 0x7b) deepest = Math.max(deepest, ++depth)
    else if (code === 0x5d || code === 0x7d) depth--
  }
  return deepest
}

/** Like `encode`, but for any value: sorted keys and no spaces. */
export function canonical(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null'
  if (Array.isArray(value)) return `[${value.map(canonical).join(',')}]`
  const members = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  const texts = members.map(([key, member]) => `${JSON.stringify(key)}:${canonical(member)}`)
  return `{${texts.join(',')}}`
}

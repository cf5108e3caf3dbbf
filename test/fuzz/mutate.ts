// Mutates a valid input as a faulty disk, a bad connection or an attacker might. Bytes are
// represented as strings of the characters 0-255. The result depends only on the seeded random
// generator.

import type { Random } from '../sim/random.ts'

/** The maximum length of a mutated text, regardless of the original. */
export const mutatedCharactersMax = 6 * 1024 * 1024

const tokens = [
  '\n',
  '\n\n',
  '\r\n',
  '\0',
  ' ',
  '\t',
  ',',
  ':',
  '"',
  '\\',
  '\\u0000',
  '\\ud800',
  '/',
  '..',
  '-',
  '— ',
  '=',
  '+',
  '[',
  ']',
  '{',
  '}',
  '{}',
  '[]',
  'null',
  'true',
  '""',
  '"__proto__"',
  '"constructor"',
  'toString',
  '%',
  '#',
  '$n',
  '"$b"',
  '%s',
  "'",
  '`',
  ';',
  '|',
  '*',
  '**',
  '?',
]
const numbers = [
  '0',
  '1',
  '-1',
  '-0',
  '00',
  '01',
  '1.5',
  '1e3',
  '1e999',
  '255',
  '256',
  '65535',
  '65536',
  '2147483647',
  '2147483648',
  '4294967295',
  '4294967296',
  '9007199254740991',
  '9007199254740992',
  '9223372036854775807',
  '9223372036854775808',
  '18446744073709551616',
  '1'.repeat(400),
  'NaN',
]
/**
 * Combining marks, lone surrogates, look-alikes, and characters that change under case folding or
 * normalization.
 */
const oddCharacters = [
  '\ufeff',
  '\ud800',
  '\udfff',
  '\ufffd',
  '\uffff',
  '\u2028',
  '\u0085',
  '\u00a0',
  '\u200d',
  '\u202e',
  '\u0301',
  'e\u0301',
  '\u00e9',
  '\uff11',
  '\u0661',
  '\u0430',
  '\u0131',
  '\u212a',
  '\u{1f600}',
  '\u{10ffff}',
  '\u007f',
  '\u001b[2J',
]

/** Returns `text` with one to four mutations. Fragments may be copied from `others`. */
export function mutateText(text: string, random: Random, others: readonly string[]): string {
  let changed = text
  for (let left = random.pick([1, 1, 1, 2, 3, 4]); left > 0; left--) {
    changed = changeOnce(changed, random, others)
    if (changed.length > mutatedCharactersMax) changed = changed.slice(0, mutatedCharactersMax)
  }
  return changed
}

/** The same for bytes: the result contains only the characters 0-255. */
export function mutateBytes(text: string, random: Random, others: readonly string[]): string {
  const changed = mutateText(text, random, others)
  return /^[\0-\xff]*$/.test(changed) ? changed : Buffer.from(changed).toString('latin1')
}

function changeOnce(text: string, random: Random, others: readonly string[]): string {
  const at = random.int(text.length + 1)
  const end = Math.min(text.length, at + 1 + spanOf(random, text.length))
  const put = (piece: string): string => text.slice(0, at) + piece + text.slice(at)
  const replace = (piece: string): string => text.slice(0, at) + piece + text.slice(end)
  switch (random.int(15)) {
    case 0:
      return flipBit(text, random)
    case 1:
      return flipBit(text, random)
    case 2:
      return text.slice(0, at)
    case 3:
      return text.slice(at)
    case 4:
      return replace('')
    case 5:
      return put(text.slice(at, end))
    case 6:
      return put(random.pick(tokens))
    case 7:
      return replace(random.pick(tokens))
    case 8:
      return put(random.pick(oddCharacters))
    case 9:
      return changeNumber(text, random)
    case 10:
      return changeNumber(text, random)
    case 11:
      return splice(text, random, others)
    case 12:
      return brokenUtf8(text, random)
    case 13:
      return random.bernoulli(60) ? oversize(text, random, at) : flipBit(text, random)
    default:
      return swapLines(text, random)
  }
}

function spanOf(random: Random, length: number): number {
  return random.int(Math.max(1, random.pick([1, 4, 16, 64, length >> 1])))
}

function flipBit(text: string, random: Random): string {
  if (text === '') return String.fromCharCode(random.int(256))
  const at = random.int(text.length)
  const bit = 1 << random.pick([0, 1, 2, 3, 4, 5, 6, 7, 7, 12])
  const code = text.charCodeAt(at) ^ bit
  return text.slice(0, at) + String.fromCharCode(code) + text.slice(at + 1)
}

function changeNumber(text: string, random: Random): string {
  const start = text.slice(0, 65_536)
  const found = [...start.matchAll(/-?[0-9]+/g)]
  if (found.length === 0) return random.pick(numbers)
  const { 0: digits, index } = random.pick(found)
  const value =
    random.bernoulli(300) && digits.length < 15
      ? String(Number(digits) + random.pick([-1, 1, 10]))
      : random.pick(numbers)
  return text.slice(0, index) + value + text.slice(index + digits.length)
}

function splice(text: string, random: Random, others: readonly string[]): string {
  if (others.length === 0) return text
  const other = random.pick(others)
  const [here, there] = [random.int(text.length + 1), random.int(other.length + 1)]
  return random.bernoulli(500)
    ? text.slice(0, here) + other.slice(there)
    : text.slice(0, here) + other.slice(there, there + 200) + text.slice(here)
}

function brokenUtf8(text: string, random: Random): string {
  const bytes = Buffer.from(text)
  if (bytes.length === 0) return '\ufffd'
  const at = random.int(bytes.length)
  bytes[at] = random.pick([0x80, 0xbf, 0xc0, 0xc1, 0xe0, 0xed, 0xf4, 0xf5, 0xff, 0xfe])
  return bytes.toString(random.bernoulli(500) ? 'utf8' : 'latin1')
}

/** Repeats or nests a fragment many times. */
function oversize(text: string, random: Random, at: number): string {
  const times = random.pick([50, 1_000, 20_000, 200_000])
  switch (random.int(5)) {
    case 0:
      return `${'['.repeat(times)}${text}${']'.repeat(times)}`
    case 1:
      return `${'{"a":'.repeat(times)}1${'}'.repeat(times)}`
    case 2:
      return text.slice(0, at) + '[('.repeat(times) + text.slice(at)
    default: {
      const piece = random.bernoulli(500)
        ? random.pick([...tokens, ' a', '9,', '\n ', '-H'])
        : text.slice(at, at + 1 + random.int(40))
      return text.slice(0, at) + piece.repeat(times) + text.slice(at)
    }
  }
}

function swapLines(text: string, random: Random): string {
  const lines = text.split('\n')
  if (lines.length < 2) return text + text
  const [one, two] = [random.int(lines.length), random.int(lines.length)]
  const line = lines[one] as string
  lines[one] = lines[two] as string
  lines[two] = line
  return lines.join('\n')
}

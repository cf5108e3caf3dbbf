// Parses the field tables in the docs and compares them with a decoder: each field is given a value
// just outside its limits, and the resulting error must state the documented limits.

import type { Value } from '../../protocol/base/encoding.ts'

export interface Field {
  readonly name: string
  readonly type: string
  readonly isOptional: boolean
}
/** The fields of each line, keyed by name. A line that is only a type has one unnamed field. */
export type Formats = ReadonlyMap<string, readonly Field[]>
type Members = Record<string, Value>
interface Probe {
  readonly value: Value
  /** What the decoder expects instead, as a regular expression. */
  readonly expected: string
  readonly at?: string
}

/** Parses all code blocks in `text`; an indented line continues the previous one. */
export function readFormats(text: string): Formats {
  const blocks = [...text.matchAll(/^```\n([^]*?)^```/gm)].map(([, block = '']) => block)
  const lines = blocks.join('').replaceAll(/\n +(?=\|)/g, '').replaceAll(/\n +/g, ' ').split('\n')
  return new Map(lines.filter((line) => line !== '').map((line) => {
    const [name = '', ...words] = line.split(' ')
    const fields = words.filter((word) => /[:=]/.test(word)).map((word): Field => {
      const [, optional = '', key = '', type = ''] = /^(\??)(?:([a-z0-9_]+):)?(.+)$/.exec(word)!
      return { name: key, type, isOptional: optional === '?' }
    })
    return [name, fields]
  }))
}

const texts: Readonly<Record<string, readonly [bytes: number, sample: string]>> = {
  allocation: [63, 'a'], name: [63, 'a'], auction: [64, 'a'], 'hash?': [64, ''], 'site?': [63, ''],
}
const parsed: Readonly<Record<string, readonly [sample: string, expected: string]>> = {
  hash: ['a'.repeat(64), '(64 hexadecimal digits|32 bytes in hexadecimal)'],
  nonce: ['a'.repeat(32), '16 bytes in hexadecimal'],
  site: ['a.example', 'a site name'],
  amount: ['0', 'an amount'],
}
const ranges: Readonly<Record<string, readonly [number, number]>> = {
  count: [1, 1e9], tally: [0, Number.MAX_SAFE_INTEGER], permille: [1, 1e6], ms: [0, 8.64e15],
}
/** Larger probes would exceed the document size limit. */
const bytesProbed = 200_000
const itemsProbed = 20_000

/** Returns one message for each difference between `refusalOf` and the table. */
export function differences(
  fields: readonly Field[], formats: Formats, refusalOf: (document: Value) => string | undefined,
): string[] {
  const found: string[] = []
  const compare = (value: Value, expected: string, where: string): void => {
    const refusal = refusalOf(value) ?? 'no refusal'
    if (!new RegExp(`expected ${expected}`).test(refusal)) {
      found.push(`${where}: expected ${expected}; ${refusal}`)
    }
  }
  const walk = (all: readonly Field[], path: string, wrap: (record: Members) => Value): void => {
    const sample = sampleOf(all, formats)
    const refusal = refusalOf(wrap(sample))
    if (refusal !== undefined && refusal.includes(': expected')) found.push(`${path}: ${refusal}`)
    for (const { name, type, isOptional } of all) {
      const where = `${path}${name}`
      for (const { value, expected, at = '' } of probesOf(type, formats)) {
        compare(wrap({ ...sample, [name]: value }), expected, `${where}${at}`)
      }
      if (!isOptional) {
        const { [name]: _, ...rest } = sample
        compare(wrap(rest), '(a value|one of .*), got nothing', where)
      }
      const list = /^\[(.*);/.exec(type)
      for (const record of (list?.[1] ?? type).split('|').filter((one) => one.startsWith('@'))) {
        const inner = formats.get(record.replace(/\?$/, ''))
        if (!inner) found.push(`${where}: no line ${record}`)
        if (!inner || inner[0]?.name === '') continue
        walk(inner, `${where}.`, (value) =>
          wrap({ ...sample, [name]: list ? [value] : value }))
      }
    }
  }
  walk(fields, '', (record) => record)
  return found
}

function sampleOf(fields: readonly Field[], formats: Formats): Members {
  const required = fields.filter(({ isOptional }) => !isOptional)
  return Object.fromEntries(required.map(({ name, type }) => [name, sampleValue(type, formats)]))
}

function sampleValue(type: string, formats: Formats): Value {
  const [, item = '', least = '0'] = /^\[(.*);(?:(\d+)\.\.)?\d+\]$/.exec(type) ?? []
  if (item !== '') return Number(least) > 0 ? [sampleValue(item, formats)] : []
  if (type.startsWith('=')) return type.slice(1).split('|')[0]!
  if (type.startsWith('@')) {
    if (type.endsWith('?')) return ''
    const fields = formats.get(type) ?? []
    return fields[0]?.name === '' ? sampleValue(fields[0].type, formats) : sampleOf(fields, formats)
  }
  const range = rangeOf(type)
  return range ? range[0] : parsed[type]?.[0] ?? texts[type]?.[1] ?? ''
}

function rangeOf(type: string): readonly [number, number] | undefined {
  const [, min, max] = /^(-?\d+)\.\.(\d+)$/.exec(type) ?? []
  return min === undefined ? ranges[type] : [Number(min), Number(max)]
}

function probesOf(type: string, formats: Formats): Probe[] {
  const [, item = '', least = '0', most = ''] = /^\[(.*);(?:(\d+)\.\.)?(\d+)\]$/.exec(type) ?? []
  if (item !== '') {
    const items = probesOf(item, formats).map(({ value, expected, at = '' }) =>
      ({ value: [value], expected, at: `[0]${at}` }))
    if (Number(least) > 0) items.push({ value: [], expected: `at least ${least} items`, at: '' })
    if (Number(most) > itemsProbed) return items
    const beyond = Array.from({ length: Number(most) + 1 }, () => 0)
    return [...items, { value: beyond, expected: `at most ${most} items` }]
  }
  const range = rangeOf(type)
  if (range) return [{ value: 'x', expected: `an integer from ${range[0]} to ${range[1]},` }]
  if (parsed[type]) return [{ value: 0, expected: parsed[type][1] }]
  const alias = type.startsWith('@') ? formats.get(type.replace(/\?$/, ''))?.[0] : undefined
  if (alias?.name === '') {
    return probesOf(type.endsWith('?') ? alias.type.replace('=', '=|') : alias.type, formats)
  }
  if (type.startsWith('@')) return []
  if (type.startsWith('=')) {
    const words = type.slice(1).split('|')
    // For the discriminator of a union, the error lists all variants.
    const one = words[0] === '*' ? '"[*]"' : `("${words[0]}"|one of .*\\b${words[0]}\\b)`
    return [{ value: 0, expected: words.length === 1 ? one : `one of ${words.join(', ')},` }]
  }
  const bytes = type === 'note' ? 16_384 : texts[type]?.[0] ?? Number(/^t(\d+)$/.exec(type)?.[1])
  const pattern = texts[type] ? [{ value: '\u0001', expected: '/' }] : []
  if (bytes > bytesProbed) return pattern
  return [...pattern, { value: 'a'.repeat(bytes + 1), expected: `at most ${bytes} bytes` }]
}

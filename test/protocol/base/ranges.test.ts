// Compares ranges with plain sets: every operation on thousands of small random cases from a fixed
// seed, an enumeration of the canonical format, and the limits for large numbers.

import {
  addRanges,
  emptyRanges,
  formatRanges,
  parseRanges,
  rangesHave,
  rangesOf,
  rangesSize,
  rangesValues,
  subtractRanges,
  takeRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import { assert, suite } from '../../harness.ts'
import { seededRandom } from '../../sim/random.ts'

const seed = 1
const cases = 4_000
const all = { last: 999_999_999 }

const t = suite('sets of integer ranges')

const ascending = (set: Iterable<number>): number[] => [...set].toSorted((a, b) => a - b)

/** Computes the canonical ranges of a set, one number at a time. */
function slowRanges(set: ReadonlySet<number>): [number, number][] {
  const found: [number, number][] = []
  for (const value of ascending(set)) {
    if (set.has(value - 1)) found.at(-1)![1] = value
    else found.push([value, value])
  }
  return found
}

interface Drawn {
  readonly set: ReadonlySet<number>
  readonly ranges: Ranges
}

/**
 * Draws sparse, dense, empty and full sets. They are frozen, so that no operation can modify its
 * arguments.
 */
function draws(name: string): () => Drawn {
  const random = seededRandom(seed, name)
  return () => {
    const [from, below, permille] = [random.int(4), random.int(28), random.int(1_001)]
    const set = new Set<number>()
    for (let value = from; value < below; value++) if (random.bernoulli(permille)) set.add(value)
    const ranges = slowRanges(set)
    for (const range of ranges) Object.freeze(range)
    return { set, ranges: Object.freeze(ranges) }
  }
}

function each(name: string, check: (draw: () => Drawn, at: string) => void): void {
  const draw = draws(name)
  for (let round = 0; round < cases; round++) check(draw, `${name}, seed ${seed}, round ${round}`)
}

t('size, membership and values match those of an equivalent plain set', () => {
  each('read', (draw, at) => {
    const { set, ranges } = draw()
    assert.equal(rangesSize(ranges), set.size, at)
    assert.equal([...rangesValues(ranges)], ascending(set), at)
    for (let value = -1; value < 30; value++) {
      assert.equal(rangesHave(ranges, value), set.has(value), `${at}: ${value}`)
    }
  })
})

t('addRanges returns the union', () => {
  each('add', (draw, at) => {
    const [left, right] = [draw(), draw()]
    const both = slowRanges(new Set([...left.set, ...right.set]))
    assert.equal(addRanges(left.ranges, right.ranges), both, at)
    assert.equal(addRanges(left.ranges, emptyRanges), left.ranges, at)
    assert.equal(addRanges(left.ranges, left.ranges), left.ranges, at)
  })
})

t('subtractRanges returns the difference', () => {
  each('subtract', (draw, at) => {
    const [left, right] = [draw(), draw()]
    const rest = new Set([...left.set].filter((value) => !right.set.has(value)))
    assert.equal(subtractRanges(left.ranges, right.ranges), slowRanges(rest), at)
    assert.equal(subtractRanges(left.ranges, emptyRanges), left.ranges, at)
    assert.equal(subtractRanges(left.ranges, left.ranges), emptyRanges, at)
  })
})

t('takeRanges returns the smallest values and the rest', () => {
  each('take', (draw, at) => {
    const { set, ranges } = draw()
    const values = ascending(set)
    for (const count of [-1, 0, 1, 2, 5, set.size, set.size + 1]) {
      const split = Math.max(0, count)
      const { taken, rest } = takeRanges(ranges, count)
      assert.equal(taken, slowRanges(new Set(values.slice(0, split))), `${at}: ${count}`)
      assert.equal(rest, slowRanges(new Set(values.slice(split))), `${at}: ${count}`)
    }
  })
})

t('unordered and repeated numbers become canonical ranges', () => {
  const random = seededRandom(seed, 'of')
  for (let round = 0; round < cases; round++) {
    const values = Array.from({ length: random.int(20) }, () => random.int(24))
    const expected = slowRanges(new Set(values))
    assert.equal(rangesOf(values), expected, `seed ${seed}, round ${round}`)
    assert.equal(rangesOf(new Set(values).values()), expected)
  }
})

t('formatting and parsing are inverses', () => {
  each('text', (draw, at) => {
    const { set, ranges } = draw()
    const text = formatRanges(ranges)
    assert.equal(parseRanges(text, all), ranges, at)
    assert.equal(parseRanges(text, { last: Math.max(0, ...set) }), ranges, at)
    if (set.size > 0) assert.equal(parseRanges(text, { last: Math.max(...set) - 1 }), undefined, at)
  })
})

t('parses exactly the canonical forms among all short strings', () => {
  const written = new Set<string>()
  for (let bits = 0; bits < 2 ** 10; bits++) {
    const members = Array.from({ length: 10 }, (_, value) => value)
    const set = new Set(members.filter((value) => (bits & (1 << value)) !== 0))
    written.add(
      slowRanges(set)
        .map(([a, b]) => (a === b ? `${a}` : `${a}-${b}`))
        .join(','),
    )
  }
  const letters = ['0', '1', '2', '4', '9', '-', ',']
  let texts = ['']
  let [read, expected] = [0, 0]
  for (const text of written) if (/^[01249,-]{0,5}$/.test(text)) expected++
  for (let length = 0; length <= 5; length++) {
    for (const text of texts) {
      const ranges = parseRanges(text, { last: 9 })
      assert.equal(ranges !== undefined, written.has(text), `'${text}' is read or not`)
      if (ranges) assert.equal(formatRanges(ranges), text)
      if (ranges) read++
    }
    texts = texts.flatMap((text) => letters.map((letter) => text + letter))
  }
  assert.equal(read, expected)
  assert.ok(read > 40, `${read} texts were read`)
})

t('rejects noncanonical input', () => {
  const wrong = [
    ' ',
    ' 1',
    '1 ',
    '1, 2',
    '01',
    '1-02',
    '00',
    '-1',
    '1-',
    '-',
    ',',
    '1,',
    ',1',
    '1,,3',
    '5-5',
    '5-4',
    '1-2-3',
    '1,2',
    '1-3,4',
    '1-3,3',
    '3,1',
    '1,1',
    '+1',
    '1.0',
    '1e3',
    '0x1',
    '１',
    '1\n',
    '1000000000',
    '0-1000000000',
    '0-0',
  ]
  for (const text of wrong) assert.equal(parseRanges(text, all), undefined, JSON.stringify(text))
})

t('operations on ranges of a billion values do not enumerate the values', () => {
  const text = '0-499999999,500000001-999999999'
  const ranges = parseRanges(text, all)
  assert.ok(ranges)
  assert.equal(formatRanges(ranges), text)
  assert.equal(rangesSize(ranges), 999_999_999)
  assert.equal(rangesHave(ranges, 500_000_000), false)
  assert.equal(rangesHave(ranges, 999_999_999), true)
  assert.equal(addRanges(ranges, [[500_000_000, 500_000_000]]), [[0, 999_999_999]])
  assert.equal(subtractRanges([[0, 999_999_999]], ranges), [[500_000_000, 500_000_000]])
  const { taken, rest } = takeRanges(ranges, 500_000_001)
  assert.equal(formatRanges(taken), '0-499999999,500000001')
  assert.equal(formatRanges(rest), '500000002-999999999')
})

// Tests the encoding of stored records: every value round-trips, and a value that would not is
// rejected.

import { pack, unpack } from '../../../protocol/base/record.ts'
import { assert, suite } from '../../harness.ts'
import { always, fc } from '../../property.ts'

const t = suite('encoding of stored records')

t('known values round-trip', () => {
  const known: readonly unknown[] = [
    null,
    true,
    0,
    -1.5,
    '',
    'text',
    0n,
    -(1n << 70n),
    new Uint8Array(),
    Uint8Array.of(0, 255),
    [],
    {},
    { a: [1n, { b: Uint8Array.of(1) }], c: null },
    { $n: '1' },
    { $b: 'AA==' },
    { $: 1 },
    { $$n: { $n: 2n } },
    { $n: '1', $b: '2' },
    { constructor: 1, toString: 2 },
    ['"$n"'],
    '{"$n":"1"}',
  ]
  for (const value of known) assert.equal(unpack(pack(value)), value)
})

t('any value that a record may hold round-trips', async () => {
  const keys = fc
    .oneof(fc.string({ maxLength: 4 }), fc.constantFrom('$', '$n', '$b', '$$n'))
    .filter((key) => key !== '__proto__')
  const values = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 4 },
      fc.constantFrom(null, true, false),
      fc.integer(),
      fc.string({ unit: 'binary' }),
      fc.bigInt(),
      fc.uint8Array({ maxLength: 8 }).map((bytes) => new Uint8Array(bytes)),
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(keys, tie('value'), { maxKeys: 4, noNullPrototype: true }),
    ),
  })).value
  await always(
    fc.property(values, (value) => {
      const text = pack(value)
      assert.equal(unpack(text), value)
      assert.equal(pack(unpack(text)), text)
    }),
    { numRuns: 1_000 },
  )
})

// JSON.parse in Node.js 24.21 returns the later keys as the backslash that it parsed earlier.
t('a key with an escaped character round-trips, regardless of what was parsed before', () => {
  const values = ['\\', '"', '\n'].map((key) => ({ first: 1, [key]: 2 }))
  assert.equal(values.map(pack).map(unpack), values)
})

t('bytes are decoded as plain byte arrays', () => {
  assert.equal(unpack(pack(Buffer.from('ab'))), Uint8Array.of(97, 98))
  assert.equal(unpack(pack(new Uint8Array([1, 2, 3, 4]).subarray(1, 3))), Uint8Array.of(2, 3))
})

t('rejects values that would not round-trip', () => {
  const cycle: Record<string, unknown> = {}
  cycle.itself = cycle
  const wrong: readonly unknown[] = [
    undefined,
    { a: undefined },
    [undefined],
    Array(2),
    Number.NaN,
    Number.POSITIVE_INFINITY,
    -0,
    () => 1,
    Symbol('s'),
    new Map(),
    new Set(),
    new Date(0),
    /x/,
    new Uint16Array(1),
    JSON.parse('{"__proto__":1}'),
    cycle,
  ]
  for (const value of wrong) {
    assert.throws(
      () => pack(value),
      /cannot store|a number JSON|only plain|__proto__|must not nest more than/,
    )
  }
})

t('throws when decoding text that the encoder could not have produced', () => {
  for (const text of ['{"$x":1}', '{"$b":"A"}', '{"$n":"x"}', '{"$n":"1","a":2}', '[{"$":1}]']) {
    assert.throws(() => unpack(text), /stored key is not escaped|stored bytes|BigInt/)
  }
  assert.throws(() => unpack('{"a":'), /JSON/)
})

// Tests the names that sites exchange: what each parser accepts and rejects, the ids that are
// derived from a sid, and their ordering.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import {
  compareBytes,
  contractIdOf,
  parseContractId,
  parseHash,
  parseJobId,
  parseSiteName,
  parseTrancheId,
  trancheIdOf,
} from '../../../protocol/base/ids.ts'
import { assert, suite } from '../../harness.ts'
import { seededRandom } from '../../sim/random.ts'

const t = suite('site names and ids')

/**
 * The literal definition of a site name: labels of [a-z0-9-] separated by dots, with no dash at
 * either end, and at most 63 characters in total.
 */
function slowIsSiteName(text: string): boolean {
  if (text.length < 1 || text.length > 63) return false
  return text
    .split('.')
    .every(
      (label) =>
        label !== '' &&
        !label.startsWith('-') &&
        !label.endsWith('-') &&
        [...label].every((letter) => 'abcxyz0189-'.includes(letter)),
    )
}

t('accepts exactly the valid site names among all short strings', () => {
  const letters = ['a', '0', '-', '.', 'A', '_']
  let texts = ['']
  for (let length = 0; length <= 5; length++) {
    for (const text of texts) {
      const expected = slowIsSiteName(text) ? text : undefined
      assert.equal(parseSiteName(text), expected, `'${text}'`)
    }
    texts = texts.flatMap((text) => letters.map((letter) => text + letter))
  }
})

t('agrees with the definition of a site name on long random strings', () => {
  const random = seededRandom(1, 'names')
  let taken = 0
  for (let round = 0; round < 5_000; round++) {
    const letter = (): string =>
      random.pick(random.bernoulli(60) ? ['-', '.'] : ['a', 'z', '0', '9'])
    const text = Array.from({ length: random.between(50, 70) }, letter).join('')
    const expected = slowIsSiteName(text) ? text : undefined
    assert.equal(parseSiteName(text), expected, `round ${round}: '${text}'`)
    if (expected !== undefined) taken++
  }
  assert.ok(taken > 100, `${taken} names were taken`)
})

t('site names have 1 to 63 lowercase ASCII characters', () => {
  for (const name of ['a', '0', 'site-a.example', 'a--b.c', 'x'.repeat(63)]) {
    assert.equal(parseSiteName(name), name)
  }
  const wrong = [
    '',
    'x'.repeat(64),
    'Site-a',
    'site_a',
    'site a',
    'a.',
    '.a',
    'a..b',
    'a-.b',
    'a.-b',
    '-a',
    'sité',
    'ａ',
    'a\n',
    '\na',
    'a/b',
    'a:1',
    'a\u0000',
    'a\u200b',
  ]
  for (const text of wrong) assert.equal(parseSiteName(text), undefined, JSON.stringify(text))
})

t('rejects an almost valid name without excessive backtracking', () => {
  for (const text of [`${'a'.repeat(62)}-`, `${'a-'.repeat(31)}-`, `${'a.'.repeat(31)}-`]) {
    assert.equal(parseSiteName(text), undefined)
  }
  assert.equal(parseSiteName(`${'a-'.repeat(500_000)}!`), undefined)
})

t('ids are lowercase hexadecimal strings of a fixed length', () => {
  const parsers: readonly (readonly [(text: string) => string | undefined, number])[] = [
    [parseHash, 64],
    [parseJobId, 12],
    [parseContractId, 16],
    [parseTrancheId, 16],
  ]
  for (const [parse, digits] of parsers) {
    const good = '0123456789abcdef'.repeat(4).slice(0, digits)
    assert.equal(parse(good), good)
    const wrong = [
      '',
      good.slice(1),
      `${good}0`,
      `${good}\n`,
      ` ${good.slice(1)}`,
      `g${good.slice(1)}`,
      `A${good.slice(1)}`,
      `${good.slice(1)}\n`,
      `-${good.slice(1)}`,
      `０${good.slice(1)}`,
    ]
    for (const text of wrong) assert.equal(parse(text), undefined, JSON.stringify(text))
  }
})

t("contract and tranche ids are a prefix of their statement's hash (sid)", () => {
  const sid = sha256Hex('a statement')
  assert.equal(contractIdOf(sid), sid.slice(0, 16))
  assert.equal(trancheIdOf(sid), sid.slice(0, 16))
  assert.equal(parseContractId(contractIdOf(sid)), sid.slice(0, 16))
  assert.equal(parseTrancheId(trancheIdOf(sid)), sid.slice(0, 16))
})

t('ids and names are ordered bytewise', () => {
  const random = seededRandom(1, 'order')
  const draw = (): string =>
    Array.from({ length: random.int(4) }, () =>
      String.fromCharCode(random.between(0x20, 0x7e)),
    ).join('')
  for (let round = 0; round < 5_000; round++) {
    const [left, right] = [draw(), draw()]
    const expected = Buffer.compare(Buffer.from(left), Buffer.from(right))
    assert.equal(compareBytes(left, right), expected, JSON.stringify([left, right]))
    assert.equal(compareBytes(left, left), 0)
  }
  const names = ['b', 'a.b', 'a-b', 'a', 'Z', 'aa', 'a0', '']
  assert.equal(names.toSorted(compareBytes), ['', 'Z', 'a', 'a-b', 'a.b', 'a0', 'aa', 'b'])
})

// Tests sealed documents: one encoding for each statement, a domain line that no other signed text
// has, and a statement that other software wrote from the format description alone.

import { readFileSync } from 'node:fs'
import { formatCheckpoint } from '../../../protocol/base/checkpoint.ts'
import { fromHex, keyPairFromSeed, sha256, sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Value } from '../../../protocol/base/encoding.ts'
import { parseSealed, seal, verifySealed } from '../../../protocol/base/envelope.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { signNote, type Signer } from '../../../protocol/base/note.ts'
import { assert, suite } from '../../harness.ts'

interface Vectors {
  readonly seed: string
  readonly statement: {
    readonly name: string
    readonly kind: string
    readonly body: Value
    readonly sid: string
    readonly note: string
  }
}
const file = new URL('../../vectors/base/notes.json', import.meta.url)
const { seed, statement } = JSON.parse(readFileSync(file, 'utf8')) as Vectors

const bound = { bytesMax: limits.statementBytes }
const signer: Signer = { name: 'site-a.example/gridnode/s1', key: keyPairFromSeed(sha256('a')) }
const other: Signer = { name: 'site-a.example/gridnode/s1', key: keyPairFromSeed(sha256('b')) }

const t = suite('signed envelope of statements')

t('is compatible with a statement that other software signed', () => {
  const key = keyPairFromSeed(fromHex(seed) as Uint8Array)
  const { name, kind, body, sid, note } = statement
  assert.equal(seal(kind, body, { name, key }), { note, sid })
  const sealed = assert.accepted(parseSealed(note, bound))
  assert.equal([sealed.kind, sealed.body, sealed.sid, sealed.signerName], [kind, body, sid, name])
  assert.ok(verifySealed(sealed, { name, publicKey: key.publicKey }))
})

t("a statement verifies only under its author's name and key", () => {
  const { note } = seal('usage', { a: 1 }, signer)
  const sealed = assert.accepted(parseSealed(note, bound))
  assert.ok(verifySealed(sealed, { name: signer.name, publicKey: signer.key.publicKey }))
  assert.ok(!verifySealed(sealed, { name: signer.name, publicKey: other.key.publicKey }))
  assert.ok(!verifySealed(sealed, { name: 'someone', publicKey: signer.key.publicKey }))
  const changed = assert.accepted(parseSealed(note.replace('{"a":1}', '{"a":2}'), bound))
  assert.ok(!verifySealed(changed, { name: signer.name, publicKey: signer.key.publicKey }))
})

t("a statement's hash (sid) depends on its kind and body, but not on the signer", () => {
  const one = seal('usage', { a: 1 }, signer)
  assert.equal(one.sid, seal('usage', { a: 1 }, other).sid)
  assert.equal(one.sid, sha256Hex('gridnode/v1/usage\n{"a":1}\n'))
  assert.notEqual(one.sid, seal('accept', { a: 1 }, signer).sid)
  assert.notEqual(one.sid, seal('usage', { a: 2 }, signer).sid)
})

t('rejects a signed note that is not a well-formed statement', () => {
  const { note } = seal('usage', { a: 1 }, signer)
  const line = note.slice(note.indexOf('— '))
  const checkpoint = formatCheckpoint({ origin: 'a', size: 0, rootHash: sha256('') })
  const wrong: readonly (readonly [string, string])[] = [
    ['no note', 'no empty line'],
    [`${note}${line}`, 'expected one signature, got 2'],
    [signNote('gridnode/v2/usage\n{}\n', signer), 'first line'],
    [signNote('gridnode/v1/\n{}\n', signer), 'first line'],
    [signNote('gridnode/v1/Usage\n{}\n', signer), 'first line'],
    [signNote('gridnode/v1/usage \n{}\n', signer), 'first line'],
    [signNote('xgridnode/v1/usage\n{}\n', signer), 'first line'],
    [signNote('cosignature/v1\n{}\n', signer), 'first line'],
    [signNote('gridnode/v1/usage\n', signer), 'exactly two lines'],
    [signNote('gridnode/v1/usage\n\n', signer), 'not JSON'],
    [signNote('gridnode/v1/usage\n{}\n{}\n', signer), 'exactly two lines'],
    [signNote('gridnode/v1/usage\n{}\n\n', signer), 'exactly two lines'],
    [signNote('gridnode/v1/usage\n{"b":1,"a":1}\n', signer), 'not canonical'],
    [signNote('gridnode/v1/usage\n{"a":null}\n', signer), 'null'],
    [signNote(checkpoint, signer), 'first line'],
  ]
  for (const [text, detail] of wrong) {
    const refusal = assert.refused(parseSealed(text, bound), 'malformed')
    assert.ok(refusal.detail.includes(detail), `${JSON.stringify(text)}: ${refusal.detail}`)
  }
})

t('the size limit applies to the whole signed note, including its signatures', () => {
  const { note } = seal('usage', { a: 'é'.repeat(100) }, signer)
  const bytes = Buffer.byteLength(note)
  assert.accepted(parseSealed(note, { bytesMax: bytes }))
  assert.refused(parseSealed(note, { bytesMax: bytes - 1 }), 'malformed')
})

t('throws when signing a statement with an invalid kind or body', () => {
  assert.throws(() => seal('Usage', {}, signer), /a kind must be/)
  assert.throws(() => seal('usage', { a: 0.5 }, signer), /safe integer/)
})

// Tests signed notes: the example from Go's package, notes that other software wrote from the
// specification, and every form that the specification forbids.

import { readFileSync } from 'node:fs'
import { fromHex, keyPairFromSeed, sha256, toBase64 } from '../../../protocol/base/crypto.ts'
import {
  formatNote,
  isKeyName,
  keyId,
  noteAlgorithm,
  parseNote,
  signatureLine,
  signNote,
  verifyNote,
  type OpenNote,
  type Signer,
  type Verifier,
} from '../../../protocol/base/note.ts'
import { assert, suite } from '../../harness.ts'
import { always, fc } from '../../property.ts'

interface Vectors {
  readonly seed: string
  readonly statement: { readonly name: string; readonly note: string }
  readonly checkpoint: { readonly origin: string; readonly note: string }
  readonly note: {
    readonly name: string
    readonly key_id: number
    readonly public: string
    readonly text: string
    readonly signature_line: string
  }
}
const file = new URL('../../vectors/base/notes.json', import.meta.url)
const vectors = JSON.parse(readFileSync(file, 'utf8')) as Vectors

const bound = { bytesMax: 16_384 }
const alice = signerOf('alice.example/k1')
const bob = signerOf('bob.example/k1')
const text = 'first line\n\nthird line\n'

const t = suite('C2SP signed notes')

t("is compatible with the example from Go's note package", () => {
  const { name, text: said, key_id, signature_line, public: key } = vectors.note
  const verifier = { name, publicKey: fromHex(key) as Uint8Array }
  assert.equal(keyId(name, verifier.publicKey), key_id)
  const open = opened(`${said}\n${signature_line}`)
  assert.equal(open.text, said)
  assert.ok(verifyNote(open, verifier))
  assert.ok(!verifyNote(opened(`${said.replace('your', 'my')}\n${signature_line}`), verifier))
})

t('is compatible with notes that other software signed', () => {
  const key = keyPairFromSeed(fromHex(vectors.seed) as Uint8Array)
  const { statement, checkpoint } = vectors
  for (const [name, note] of [
    [statement.name, statement.note],
    [checkpoint.origin, checkpoint.note],
  ] as const) {
    const open = opened(note)
    assert.ok(verifyNote(open, { name, publicKey: key.publicKey }))
    assert.equal(signNote(open.text, { name, key }), note)
  }
})

t("a signed note round-trips, and verifies only under its signer's name and key", () => {
  const open = opened(signNote(text, alice))
  assert.equal(open.text, text)
  assert.equal(open.signatures.length, 1)
  assert.ok(verifyNote(open, verifierOf(alice)))
  assert.ok(!verifyNote(open, verifierOf(bob)))
  assert.ok(!verifyNote(open, { ...verifierOf(alice), name: bob.name }))
  assert.ok(!verifyNote(open, { ...verifierOf(bob), name: alice.name }))
  assert.ok(!verifyNote({ ...open, text: `${text}\n` }, verifierOf(alice)))
})

t('signatures of unknown keys are ignored, up to sixteen signatures in total', () => {
  const lineOf = (signer: Signer): string => signNote(text, signer).slice(text.length + 1)
  const strangers = Array.from({ length: 15 }, (_, at) => lineOf(signerOf(`stranger-${at}`)))
  const note = `${text}\n${strangers.join('')}${lineOf(alice)}`
  const open = opened(note)
  assert.equal(open.signatures.length, 16)
  assert.ok(verifyNote(open, verifierOf(alice)))
  assert.ok(!verifyNote(open, verifierOf(bob)))
  assert.equal(formatNote(open), note)
  assert.match(refusalOf(`${note}${lineOf(bob)}`), 'more than 16 signatures')
})

t('of two signatures with the same name and key id, only the first is verified', () => {
  const signed = opened(signNote(text, alice)).signatures[0]
  assert.ok(signed)
  const wrong = { ...signed, signature: new Uint8Array(64).fill(1) }
  assert.ok(verifyNote({ text, signatures: [signed, wrong] }, verifierOf(alice)))
  assert.ok(!verifyNote({ text, signatures: [wrong, signed] }, verifierOf(alice)))
})

t("a cosignature has a different key id, so it does not count as the note's signature", () => {
  const { name, publicKey } = verifierOf(alice)
  const own = keyId(name, publicKey, noteAlgorithm.cosignature)
  assert.notEqual(own, keyId(name, publicKey))
  const signature = opened(signNote(text, alice)).signatures[0]?.signature ?? new Uint8Array()
  const note = `${text}\n${signatureLine({ name, keyId: own, signature })}`
  assert.ok(!verifyNote(opened(note), verifierOf(alice)))
})

t('rejects malformed notes', () => {
  const line = `— a ${toBase64(sha256('x'))}\n`
  const wrong: readonly (readonly [string, string])[] = [
    ['', 'no empty line'],
    ['text\n', 'no empty line'],
    [`text\n${line}`, 'no empty line'],
    [`\n${line}`, 'no empty line'],
    ['text\n\n', 'a signature line is not'],
    [`text\n\n${line}\n`, 'a signature line is not'],
    [`text\n\n${line}x`, 'does not end in a newline'],
    [`text\n\n${line.slice(0, -1)}`, 'does not end in a newline'],
    [`te\txt\n\n${line}`, 'control characters'],
    [`te\0xt\n\n${line}`, 'control characters'],
    [`text\r\n\n${line}`, 'control characters'],
    [`te\ud800xt\n\n${line}`, 'invalid Unicode'],
    [`text\n\n${line}${line.replace('— ', '- ')}`, 'a signature line is not'],
    [`text\n\n${line.replace('— ', '—')}`, 'a signature line is not'],
    [`text\n\n${line.replace('— ', '—  ')}`, 'a signature line is not'],
    [`text\n\n${line.replace('— a', '— a+b')}`, 'a signature line is not'],
    [`text\n\n${line.replace('— a', '— a\u00a0b')}`, 'a signature line is not'],
    [`text\n\n${line.replace('— a', '— a\tb')}`, 'a signature line is not'],
    [`text\n\n${line.replace('\n', ' \n')}`, 'a signature line is not'],
    [`text\n\n${line.replace('\n', '\r\n')}`, 'a signature line is not'],
    [`text\n\n${line.replace('=\n', '\n')}`, 'a signature line is not'],
    ['text\n\n— a\n', 'a signature line is not'],
    ['text\n\n— a \n', 'a signature line is not'],
    ['text\n\n— a AAAAAA==\n', 'a signature line is not'],
    ['text\n\n— a AAAAAB==\n', 'a signature line is not'],
  ]
  for (const [note, detail] of wrong) {
    assert.ok(refusalOf(note).includes(detail), `${JSON.stringify(note)}: ${refusalOf(note)}`)
  }
  assert.equal(opened('text\n\n— a AAAAAAA=\n').signatures[0]?.signature, Uint8Array.of(0))
  const note = signNote(text, alice)
  assert.accepted(parseNote(note, { bytesMax: Buffer.byteLength(note) }))
  assert.refused(parseNote(note, { bytesMax: Buffer.byteLength(note) - 1 }), 'malformed')
})

t("signatures start after the last empty line, so a nested note's signature is plain text", () => {
  const inner = signNote('inner\n', alice)
  const open = opened(signNote(inner, bob))
  assert.equal(open.text, inner)
  assert.ok(verifyNote(open, verifierOf(bob)))
  assert.ok(!verifyNote(open, verifierOf(alice)))
})

t('a key name must be nonempty, without spaces, plus signs or invalid characters', () => {
  for (const name of ['a', 'site-a.example/gridnode/s1', 'é', '—', 'a\u007f']) {
    assert.ok(isKeyName(name), name)
  }
  const wrong = ['', ' ', 'a b', 'a+', 'a\n', 'a\0', 'a\u0085', 'a\u2003', 'a\u3000', '\ud800']
  for (const name of wrong) assert.ok(!isKeyName(name), JSON.stringify(name))
})

t('throws when signing an invalid text or with an invalid key name', () => {
  for (const bad of ['', 'no newline', 'tab\t\n', 'half \ud800\n']) {
    assert.throws(() => signNote(bad, alice), /note text must end in a newline/)
  }
  assert.throws(
    () => signNote(text, { ...alice, name: 'a b' }),
    /a key name must not contain spaces/,
  )
})

t('any signed text round-trips, and arbitrary bytes are parsed or rejected', async () => {
  const line = fc
    .string({ unit: 'grapheme', maxLength: 10 })
    .filter((part) => !/\p{Cc}/u.test(part))
  await always(
    fc.property(fc.array(line, { minLength: 1, maxLength: 4 }), (parts) => {
      const said = `${parts.join('\n')}\n`
      assert.equal(opened(signNote(said, alice)).text, said)
    }),
    { numRuns: 100 },
  )
  const note = signNote(text, alice)
  const change = fc.record({
    at: fc.nat(note.length),
    cut: fc.nat(2),
    insert: fc.string({ maxLength: 2 }),
  })
  await always(
    fc.property(change, ({ at, cut, insert }) => {
      const changed = note.slice(0, at) + insert + note.slice(at + cut)
      const parsed = parseNote(changed, bound)
      if (!parsed.ok) return
      assert.equal(formatNote(parsed.value), changed)
      assert.equal(verifyNote(parsed.value, verifierOf(alice)), changed === note, changed)
    }),
    { numRuns: 1_000 },
  )
})

function signerOf(name: string): Signer {
  return { name, key: keyPairFromSeed(sha256(name)) }
}

function verifierOf(signer: Signer): Verifier {
  return { name: signer.name, publicKey: signer.key.publicKey }
}

function opened(note: string): OpenNote {
  return assert.accepted(parseNote(note, bound))
}

function refusalOf(note: string): string {
  return assert.refused(parseNote(note, bound), 'malformed').detail
}

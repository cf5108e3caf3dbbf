// Tests the verification of one entry in the browser: passed checks are listed, and any change is
// detected.

import { checkEntry } from '../../../node/console/page/accounting/entry-check.ts'
import type { EntryProof } from '../../../protocol/api/ledger.ts'
import { formatCheckpoint } from '../../../protocol/base/checkpoint.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import {
  append,
  emptyFrontier,
  inclusionProof,
  root,
  type Frontier,
} from '../../../protocol/base/merkle.ts'
import { parseNote, signNote } from '../../../protocol/base/note.ts'
import { formatTlogProof } from '../../../protocol/base/tlog-proof.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('ledger entry verification in the browser')

const keyOf = (name: string, seed: number) => ({
  name,
  key: keyPairFromSeed(new Uint8Array(32).fill(seed)),
})
const named = ({ name, key }: ReturnType<typeof keyOf>) => ({
  name,
  publicKey: toHex(key.publicKey),
})
const [signer, log, other] = [keyOf('a/gridnode/s1', 1), keyOf('a/log', 2), keyOf('b/log', 3)]
const note = signNote('gridnode/v1/accept\n{"n":1}\n', signer!)

/** Builds a log in which `note` is the second of three entries. */
function placeIn(site: string, by: ReturnType<typeof keyOf>): EntryProof['here'] {
  const nodes = new Map<string, Uint8Array>()
  let frontier: Frontier = emptyFrontier
  for (const leaf of ['one', note, 'three']) {
    const grown = append(frontier, Buffer.from(leaf))
    for (const { level, index, hash } of grown.nodes) nodes.set(`${level}/${index}`, hash)
    frontier = grown.frontier
  }
  const head = { origin: by.name, size: 3, rootHash: root(frontier) }
  const checkpoint = assert.accepted(
    parseNote(signNote(formatCheckpoint(head), by), {
      bytesMax: 10_000,
    }),
  )
  const hashes = inclusionProof(1, 3, (level, index) => nodes.get(`${level}/${index}`)!)
  return {
    site,
    index: 1,
    log: named(by),
    proof: formatTlogProof({ index: 1, hashes, note: checkpoint }),
  }
}

const proof: EntryProof = {
  note,
  signer: named(signer!),
  here: placeIn('a', log!),
  there: placeIn('b', other!),
}
const holds = (one: EntryProof, shown = note): boolean[] =>
  checkEntry(one, shown).map((line) => line.isValid)

t('lists the checks that a valid entry passes', () => {
  assert.equal(checkEntry(proof, note), [
    { isValid: true, text: 'The signature of a/gridnode/s1 is valid.' },
    {
      isValid: true,
      text: 'The entry is included in the signed checkpoint of 3 entries (2 hashes).',
    },
    { isValid: true, text: 'b recorded it as entry 1, as proven by its own signed checkpoint.' },
  ])
  const { there: _, ...own } = proof
  assert.equal(holds(own), [true, true])
})

t('detects an altered entry, or a wrong signing key, index or inclusion proof', () => {
  assert.equal(holds(proof, `${note} `), [false])
  const changed = note.replace('"n":1', '"n":2')
  assert.equal(holds({ ...proof, note: changed }, changed), [false, false, false])
  const { publicKey } = proof.here.log
  assert.equal(holds({ ...proof, signer: { ...proof.signer, publicKey } }), [false, true, true])
  assert.equal(holds({ ...proof, here: { ...proof.here, index: 2 } }), [true, false, true])
  assert.equal(holds({ ...proof, here: { ...proof.here, proof: proof.there!.proof } }), [
    true,
    false,
    true,
  ])
  assert.equal(holds({ ...proof, there: { ...proof.there!, proof: 'no proof' } }), [
    true,
    true,
    false,
  ])
})

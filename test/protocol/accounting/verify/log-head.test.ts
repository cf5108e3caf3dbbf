// Tests the head of an exported ledger that external witnesses have also signed.

import { readHead } from '../../../../protocol/accounting/verify/log-head.ts'
import { formatNote } from '../../../../protocol/base/note.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('signed checkpoints of exported ledgers')
const text = `a.example/gridnode/${'0'.repeat(16)}/e1\n7\n${Buffer.alloc(32).toString('base64')}\n`

async function kindOf(signatures: number, signatureBytes: number): Promise<string> {
  const note = formatNote({
    text,
    signatures: Array.from({ length: signatures }, (_, index) => ({
      name: `w${index}.example`,
      keyId: index,
      signature: new Uint8Array(signatureBytes),
    })),
  })
  const head = await readHead({ name: 'a', read: () => Promise.resolve(Buffer.from(note)) })
  return head.kind
}

t(
  'a checkpoint with 17 signatures or with ML-DSA-sized ones is accepted, but one with 65 is rejected',
  async () => {
    assert.equal(await kindOf(17, 72), 'head')
    // An ML-DSA-44 signature, preceded by its timestamp.
    assert.equal(await kindOf(20, 2_428), 'head')
    assert.equal(await kindOf(65, 72), 'broken')
  },
)

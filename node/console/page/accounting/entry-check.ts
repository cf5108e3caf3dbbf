// Verifies one ledger entry in the browser: its signature, its inclusion under the signed
// checkpoint, and its inclusion in the addressee's ledger.

import type { EntryProof, InclusionProof, NamedKey } from '../../../../protocol/api/ledger.ts'
import { fromHex } from '../../../../protocol/base/crypto.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { parseNote, verifyNote, type Verifier } from '../../../../protocol/base/note.ts'
import { parseTlogProof, verifyTlogProof } from '../../../../protocol/base/tlog-proof.ts'
import { grouped, plain } from '../shared/format.ts'

interface CheckedLine {
  readonly isValid: boolean
  readonly text: string
}

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const verifierOf = ({ name, publicKey }: NamedKey): Verifier => ({
  name,
  publicKey: fromHex(publicKey) ?? new Uint8Array(),
})

/** @param shown the text displayed on the page, which the proof must match */
export function checkEntry(
  { note, signer, here, there }: EntryProof,
  shown: string,
): CheckedLine[] {
  if (note !== shown) return [{ isValid: false, text: 'The proof is for a different text.' }]
  const parsed = parseNote(note, { bytesMax: limits.statementBytes })
  const isSigned = parsed.ok && verifyNote(parsed.value, verifierOf(signer))
  return [
    {
      isValid: isSigned,
      text: `The signature of ${signer.name} is ${isSigned ? 'valid' : 'invalid'}.`,
    },
    inclusionLine(
      here,
      note,
      (size, hashes) =>
        `The entry is included in the signed checkpoint of ${grouped(size)} entries (${hashes} ` +
        'hashes).',
    ),
    ...(there
      ? [
          inclusionLine(
            there,
            note,
            () =>
              `${there.site} recorded it as entry ${grouped(there.index)}, as proven by its ` +
              'own signed checkpoint.',
          ),
        ]
      : []),
  ]
}

function inclusionLine(
  { site, index, proof, log }: InclusionProof,
  note: string,
  describe: (size: number, hashes: number) => string,
): CheckedLine {
  const parsed = parseTlogProof(proof)
  const proven = parsed.ok
    ? verifyTlogProof(parsed.value, { leaf: bytesOf(note), log: verifierOf(log) })
    : parsed
  if (!parsed.ok || !proven.ok || proven.value.index !== index) {
    const why = proven.ok ? 'it is for a different index' : proven.refusal.detail
    return { isValid: false, text: `The inclusion proof of ${site} is invalid: ${plain(why)}.` }
  }
  return {
    isValid: true,
    text: describe(proven.value.checkpoint.size, parsed.value.hashes.length),
  }
}

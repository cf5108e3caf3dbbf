// Checks one entry of a ledger in the browser: its signature, its place in the tree under the
// signed head, and that its addressee has it.

import { fromHex } from '../../../../protocol/base/crypto.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { parseNote, verifyNote, type Verifier } from '../../../../protocol/base/note.ts'
import { parseTlogProof, verifyTlogProof } from '../../../../protocol/base/tlog-proof.ts'
import type { EntryProof, NamedKey, ProvenPlace } from '../../../http/api/ledger.ts'
import { grouped, plain } from '../shared/format.ts'

export interface CheckedLine {
  readonly holds: boolean
  readonly text: string
}

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const verifierOf = ({ name, publicKey }: NamedKey): Verifier => ({
  name,
  publicKey: fromHex(publicKey) ?? new Uint8Array(),
})

/** @param shown the text that the page shows: the proof has to be of that one */
export function checkEntry(
  { note, signer, here, there }: EntryProof,
  shown: string,
): CheckedLine[] {
  if (note !== shown) return [{ holds: false, text: 'The proof is of another text.' }]
  const parsed = parseNote(note, { bytesMax: limits.statementBytes })
  const isSigned = parsed.ok && verifyNote(parsed.value, verifierOf(signer))
  return [
    {
      holds: isSigned,
      text: isSigned
        ? `The signature of ${signer.name} holds.`
        : `The signature of ${signer.name} does not hold.`,
    },
    placeLine(
      here,
      note,
      (size, hashes) =>
        `It is in the tree under the signed head of ${grouped(size)} entries (${hashes} hashes).`,
    ),
    ...(there
      ? [
          placeLine(
            there,
            note,
            () =>
              `${there.site} has it as its entry ${grouped(
                there.index,
              )}, proven by its own signed head.`,
          ),
        ]
      : []),
  ]
}

function placeLine(
  { site, index, proof, log }: ProvenPlace,
  note: string,
  words: (size: number, hashes: number) => string,
): CheckedLine {
  const parsed = parseTlogProof(proof)
  const proven = parsed.ok
    ? verifyTlogProof(parsed.value, { leaf: bytesOf(note), log: verifierOf(log) })
    : parsed
  if (!parsed.ok || !proven.ok || proven.value.index !== index) {
    const why = proven.ok ? 'it is of another place' : proven.refusal.detail
    return { holds: false, text: `The proof that ${site} has it does not hold: ${plain(why)}.` }
  }
  return {
    holds: true,
    text: words(proven.value.checkpoint.size, parsed.value.hashes.length),
  }
}

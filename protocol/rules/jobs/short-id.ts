// Finds a job id that fits in 32 bits, for programs that store the job number in an int. An id is a
// hash prefix, so nonces are tried until it has enough leading zeros. No mapping table is needed:
// every site derives the same id from the job, and rejects an id that is already in use.

import { sha256Hex } from '../../base/crypto.ts'
import { sealedText } from '../../base/envelope.ts'
import { unshape } from '../../base/shape.ts'
import type { JobDocument } from './job.ts'

/** One nonce in 2^17 succeeds, so this many attempts fail for only one job in millions. */
const triesMax = 2 ** 21
/** The search time is proportional to the size of the document: about a second at this limit. */
const shortIdBytesMax = 16 * 1024
const countDigits = 8

/** @returns undefined if the document is too large or no nonce was found */
export function withShortId(document: JobDocument): JobDocument | undefined {
  const text = sealedText('job', unshape(document))
  if (text.length > shortIdBytesMax) return undefined
  // The rest of the nonce keeps its random value.
  const noncePrefix = document.nonce.slice(0, -countDigits)
  const at = text.indexOf(`"nonce":"${document.nonce}"`) + '"nonce":"'.length + noncePrefix.length
  const [before, after] = [text.slice(0, at), text.slice(at + countDigits)]
  for (let tries = 0; tries < triesMax; tries++) {
    const count = tries.toString(16).padStart(countDigits, '0')
    if (/^0000[0-7]/.test(sha256Hex(before + count + after))) {
      return { ...document, nonce: noncePrefix + count }
    }
  }
  return undefined
}

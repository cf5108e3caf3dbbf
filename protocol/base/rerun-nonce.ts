// [JOB-18] Links a rerun to the earlier job through its nonce, because released versions reject a
// job document with a new key.

const idDigits = 12

/** Replaces the start of a random nonce with the id of the earlier job, if there is one. */
export function rerunNonce(random: string, earlier: string | undefined): string {
  return earlier === undefined ? random : earlier + random.slice(idDigits)
}

/** For any other nonce, the result is random and matches no job. */
export function earlierJobIn(nonce: string): string {
  return nonce.slice(0, idDigits)
}

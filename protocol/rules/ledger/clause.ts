// Decides when the contract's clause for an unresponsive home takes effect, using witnessed times
// that no single site can forge [CLAUSE-1].

export function clauseDue(times: {
  /**
   * Time by which the claim is proven to have existed, in epoch seconds; undefined without a
   * quorum.
   */
  readonly existsBySeconds: number | undefined
  readonly notBeforeSeconds: number | undefined
  readonly acceptSeconds: number
}): boolean {
  const { existsBySeconds, notBeforeSeconds, acceptSeconds } = times
  if (existsBySeconds === undefined || notBeforeSeconds === undefined) return false
  return notBeforeSeconds - existsBySeconds >= acceptSeconds
}

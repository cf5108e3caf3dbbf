// Tracks the reservations of a simulated scheduler, and decides whether more work fits beside them.
// Times are virtual, without clock skew.

/** Resources that are occupied from `fromMs` until just before `untilMs`. */
export interface Claim {
  readonly fromMs: number
  readonly untilMs: number
  readonly cores: number
  readonly memoryMib: number
}

/** Returns the largest sum of `resource` at any time during `span`. */
export function peakOf(
  claims: readonly Claim[],
  resource: 'cores' | 'memoryMib',
  span: Pick<Claim, 'fromMs' | 'untilMs'>,
): number {
  const rises = claims.map(({ fromMs }) => fromMs).filter((ms) => ms > span.fromMs)
  const sums = [span.fromMs, ...rises.filter((ms) => ms < span.untilMs)].map((ms) =>
    claims
      .filter(({ fromMs, untilMs }) => fromMs <= ms && ms < untilMs)
      .reduce((sum, claim) => sum + claim[resource], 0),
  )
  return Math.max(...sums)
}

export function fitsBeside(
  claims: readonly Claim[],
  added: Claim,
  size: Pick<Claim, 'cores' | 'memoryMib'>,
): boolean {
  return (['cores', 'memoryMib'] as const).every(
    (resource) => peakOf(claims, resource, added) + added[resource] <= size[resource],
  )
}

/** Moves a claim to the earliest time at which it fits. */
export function earliestBeside(
  claims: readonly Claim[],
  wanted: Claim,
  size: Pick<Claim, 'cores' | 'memoryMib'>,
): Claim {
  const moved = [wanted.fromMs, ...claims.map(({ untilMs }) => untilMs)]
    .filter((ms) => ms >= wanted.fromMs)
    .sort((a, b) => a - b)
    .map((fromMs) => ({ ...wanted, fromMs, untilMs: fromMs + wanted.untilMs - wanted.fromMs }))
  return moved.find((one) => fitsBeside(claims, one, size)) ?? moved.at(-1)!
}

// Models when the cores or GPUs of a site become free, if tasks start strictly in order.

/** Ordered by time. Capacity that is in use for an unknown time is not included. */
export type Pool = { epochMs: number; units: number }[]

/** Absorbs rounding errors, because a task's share of the memory counts as fractional cores. */
const tolerance = 1e-6

export function release(pool: Pool, epochMs: number, units: number): void {
  if (units <= tolerance) return
  const at = pool.findLastIndex((one) => one.epochMs <= epochMs)
  if (pool[at]?.epochMs === epochMs) pool[at].units += units
  else pool.splice(at + 1, 0, { epochMs, units })
}

/** Returns Infinity if the pool is too small. */
export function freeAt(pool: Pool, units: number): number {
  if (units === 0) return 0
  let free = tolerance
  return pool.find((one) => (free += one.units) >= units)?.epochMs ?? Infinity
}

/** Takes the units that are free first. */
export function occupy(pool: Pool, units: number, untilEpochMs: number): void {
  let left = units
  while (pool[0] && pool[0].units <= left + tolerance) left -= pool.shift()!.units
  if (pool[0]) pool[0].units -= left
  release(pool, untilEpochMs, units)
}

/** Spreads the work of many tasks evenly over the pools, and returns when it ends. */
export function spreadWork(pools: readonly Pool[], unitMs: number): number {
  const all = pools.flat().sort((a, b) => a.epochMs - b.epochMs)
  let [end, units] = [Infinity, 0]
  for (const one of all) {
    if (one.epochMs >= end) break
    const left = units === 0 ? unitMs : (end - one.epochMs) * units
    units += one.units
    end = one.epochMs + left / units
  }
  for (const one of all) one.epochMs = Math.max(one.epochMs, Math.round(end))
  return Math.round(end)
}

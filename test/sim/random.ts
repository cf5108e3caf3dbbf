// Random numbers for the simulator. Each stream is identified by the seed and a purpose, so that a
// draw in one place never shifts the draws in another.

export interface Random {
  /** Returns an integer from 0 to `below` - 1. */
  int(below: number): number
  /** Returns an integer from `low` to `high`, inclusive. */
  between(low: number, high: number): number
  /** Returns true with this probability, in thousandths. */
  bernoulli(permille: number): boolean
  pick<T>(list: readonly T[]): T
}

/** Returns the stream `name` of `seed`: sfc32, seeded from the text. */
export function seededRandom(seed: number, name: string): Random {
  let [a, b, c, counter] = [spread(`${seed} a ${name}`), spread(`${seed} b ${name}`), seed | 0, 1]
  const next = (): number => {
    const sum = (a + b + counter) | 0
    counter = (counter + 1) | 0
    a = b ^ (b >>> 9)
    b = (c + (c << 3)) | 0
    c = (((c << 21) | (c >>> 11)) + sum) | 0
    return sum >>> 0
  }
  for (let warm = 0; warm < 12; warm++) next()
  const int = (below: number): number => Math.floor((next() / 4_294_967_296) * below)
  return {
    int,
    between: (low, high) => low + int(high - low + 1),
    bernoulli: (permille) => int(1_000) < permille,
    pick<T>(list: readonly T[]): T {
      if (list.length === 0) throw new Error('nothing to pick from')
      return list[int(list.length)] as T
    },
  }
}

/** FNV-1a, with an additional mixing step. */
export function spread(text: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at++) {
    hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  }
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d)
  return (hash ^ (hash >>> 12)) | 0
}

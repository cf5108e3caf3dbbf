// The only source of randomness in tests. All values derive from a fixed seed, so runs are
// reproducible. GRIDNODE_SEED=N selects another seed, which is how `npm run soak` explores new
// cases. Such a run prints the command that reproduces it.

import { createCipheriv, createHash, randomInt } from 'node:crypto'
import { relative } from 'node:path'

const stated = process.env['GRIDNODE_SEED']
const [, entry = '', ...words] = process.argv

/**
 * The seed for `random` in test/sim/random.ts, which derives a separate stream for each purpose.
 */
export const seed = stated === undefined ? 1 : seedFrom(stated)

if (stated !== undefined && /(\.test|harness)\.ts$/.test(entry)) {
  // Properties continue with later seeds, and one of those may fail only after the earlier ones.
  const seconds = process.env['GRIDNODE_PROPERTY_SECONDS']
  const longer = seconds === undefined ? '' : `GRIDNODE_PROPERTY_SECONDS=${seconds} `
  process.stdout.write(`seed ${seed}; again with:\n  ${longer}${commandWith(seed)}\n`)
}

/** @throws an error for the user if `text` is not a valid seed */
export function seedFrom(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text)
  throw new Error(`expected a seed from 0 to 999999999, got '${text}'`)
}

/** Returns the command that repeats this run, with the same test selection and the given seed. */
export function commandWith(other: number): string {
  const said = words.map((word) => (/^[\w./-]+$/.test(word) ? word : `'${word}'`))
  const program = relative(process.cwd(), entry)
  const sizes = Object.entries(process.env)
    .filter(([name]) => name.startsWith('GRIDNODE_E2E_'))
    .map(([name, value]) => `${name}=${value}`)
  return [`GRIDNODE_SEED=${other}`, ...sizes, 'node_modules/.bin/node', program, ...said].join(' ')
}

/** For tools that explore new cases. The caller must print the seed. */
export function drawSeed(): number {
  return randomInt(1_000, 900_000_000)
}

const key = createHash('sha256').update(`bytes of ${seed}`).digest().subarray(0, 16)
const stream = createCipheriv('aes-128-ctr', key, Buffer.alloc(16))

/** Returns incompressible bytes that differ on each call, for contents, keys and nonces. */
export function randomBytes(count: number): Buffer<ArrayBuffer> {
  return stream.update(Buffer.alloc(count))
}

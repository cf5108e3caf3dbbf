// Chance in tests, and its one source: what looks random comes from a fixed seed, so every run does
// the same. GRIDNODE_SEED=N has other numbers, which is how `npm run soak` finds what no run has
// tried; the command that repeats such a run is printed.

import { createCipheriv, createHash, randomInt } from 'node:crypto'
import { relative } from 'node:path'

const stated = process.env['GRIDNODE_SEED']
const [, entry = '', ...words] = process.argv

/** For `random` of test/sim/random.ts, which gives each purpose its own numbers. */
export const seed = stated === undefined ? 1 : seedFrom(stated)

if (stated !== undefined && /(\.test|harness)\.ts$/.test(entry)) {
  // Properties go on to later seeds, and one of those may fail only after the earlier ones.
  const seconds = process.env['GRIDNODE_PROPERTY_SECONDS']
  const longer = seconds === undefined ? '' : `GRIDNODE_PROPERTY_SECONDS=${seconds} `
  process.stdout.write(`seed ${seed}; again with:\n  ${longer}${commandWith(seed)}\n`)
}

/** @throws what a person reads who has said something else */
export function seedFrom(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text)
  throw new Error(`expected a seed from 0 to 999999999, got '${text}'`)
}

/** Runs what runs here, and only the tests that were asked for, with the seed. */
export function commandWith(other: number): string {
  const said = words.map((word) => (/^[\w./-]+$/.test(word) ? word : `'${word}'`))
  const program = relative(process.cwd(), entry)
  const sizes = Object.entries(process.env)
    .filter(([name]) => name.startsWith('GRIDNODE_E2E_'))
    .map(([name, value]) => `${name}=${value}`)
  return [`GRIDNODE_SEED=${other}`, ...sizes, 'node_modules/.bin/node', program, ...said].join(' ')
}

/** For tools that look for what nobody has tried. Whoever draws a seed prints it. */
export function drawSeed(): number {
  return randomInt(1_000, 900_000_000)
}

const key = createHash('sha256').update(`bytes of ${seed}`).digest().subarray(0, 16)
const stream = createCipheriv('aes-128-ctr', key, Buffer.alloc(16))

/** Bytes that do not compress, others at each call; for contents, keys and nonces. */
export function randomBytes(count: number): Buffer<ArrayBuffer> {
  return stream.update(Buffer.alloc(count))
}

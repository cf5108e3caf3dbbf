// Defines a fuzz target and runs it. Inputs are generated and checked, and the first failing one is
// minimized. The same seed and count generate the same inputs.

import { seededRandom, type Random } from '../sim/random.ts'
import { mutateDocument } from './mutate-value.ts'
import { mutateBytes, mutatedCharactersMax, mutateText } from './mutate.ts'
import { poolOf, type Pool } from './pool.ts'

export interface Target {
  readonly name: string
  /** The valid inputs to mutate. Bytes are strings of the characters 0-255. */
  readonly seeds: () => readonly string[]
  readonly bytes?: boolean
  /** Replaces the general mutations. */
  readonly draw?: (random: Random, seeds: readonly string[], pool: Pool) => string
  /** The cost of a case, relative to that of a small decoder. */
  readonly cost: number
  /**
   * Throws if the input violates an invariant. An exception from the code under test is also a
   * failure.
   */
  readonly check: (input: string) => void | Promise<void>
}

export interface Failure {
  readonly target: string
  readonly input: string
  readonly error: Error
}

export interface Result {
  readonly target: string
  readonly cases: number
  readonly slowestMs: number
  /** The input of the slowest case. */
  readonly slowestInput: string
  readonly failure: Failure | undefined
}

export interface Budget {
  readonly seed: number
  readonly cases: number
  /** Called before each case. */
  readonly goOn?: () => boolean
}

/**
 * A case that uses more CPU time fails, because work must be proportional to the input. The
 * machine's load does not affect this measure.
 */
const msMaxOf = (input: string): number => 10_000 + input.length / 200

export async function fuzz(target: Target, budget: Budget): Promise<Result> {
  const random = seededRandom(budget.seed, target.name)
  const seeds = target.seeds()
  const pool = poolOf(seeds)
  let [cases, slowestMs, slowestInput] = [0, 0, '']
  for (const input of seeds) {
    const failure = await tryOut(target, input)
    if (failure) return { target: target.name, cases, slowestMs, slowestInput, failure }
  }
  for (; cases < budget.cases && (budget.goOn?.() ?? true); cases++) {
    const input = (target.draw ?? drawGeneral(target))(random, seeds, pool).slice(
      0,
      mutatedCharactersMax,
    )
    const before = process.cpuUsage()
    const broken = await tryOut(target, input)
    const { user, system } = process.cpuUsage(before)
    const ms = (user + system) / 1_000
    const failure = broken ?? tooSlow(target, input, ms)
    if (ms > slowestMs) [slowestMs, slowestInput] = [ms, input]
    if (!failure) continue
    return {
      target: target.name,
      cases: cases + 1,
      slowestMs,
      slowestInput,
      failure: await shrink(target, failure),
    }
  }
  return { target: target.name, cases, slowestMs, slowestInput, failure: undefined }
}

function drawGeneral(target: Target): NonNullable<Target['draw']> {
  return (random, seeds, pool) => {
    const seed = random.pick(seeds)
    if (target.bytes === true) return mutateBytes(seed, random, [random.pick(seeds)])
    if (random.bernoulli(600)) return mutateDocument(seed, random, pool)
    return mutateText(seed, random, [random.pick(seeds)])
  }
}

export async function tryOut(target: Target, input: string): Promise<Failure | undefined> {
  try {
    const checked = target.check(input)
    if (checked) await checked
    return undefined
  } catch (cause) {
    const error = cause instanceof Error ? cause : new Error(`thrown, no Error: ${String(cause)}`)
    return { target: target.name, input, error }
  }
}

function tooSlow(target: Target, input: string, ms: number): Failure | undefined {
  if (ms <= msMaxOf(input)) return undefined
  const error = new Error(`took ${Math.round(ms)} ms for ${input.length} characters`)
  return { target: target.name, input, error }
}

const shrinkTries = 2_000
const shrinkMs = 20_000

/** Removes pieces of the input, largest first, as long as it still fails. */
async function shrink(target: Target, failure: Failure): Promise<Failure> {
  let smallest = failure
  const end = performance.now() + shrinkMs
  let tries = shrinkTries
  for (let piece = failure.input.length >> 1; piece >= 1; piece = piece >> 1) {
    for (let at = 0; at + piece <= smallest.input.length;) {
      if (tries-- <= 0 || performance.now() > end) return smallest
      const input = smallest.input.slice(0, at) + smallest.input.slice(at + piece)
      const still = await tryOut(target, input)
      if (still?.error.name === failure.error.name) smallest = still
      else at += piece
    }
  }
  return smallest
}

/** Encodes an input as UTF-16 in base64, which preserves lone surrogates. */
export function saved(input: string): string {
  return Buffer.from(input, 'utf16le').toString('base64')
}

export function opened(base64: string): string {
  return Buffer.from(base64, 'base64').toString('utf16le')
}

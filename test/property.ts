// The only entry point to fast-check. A property is tested with the cases of a fixed seed, which
// are the same in every run. GRIDNODE_SEED=N selects other cases (test/seed.ts). With
// GRIDNODE_PROPERTY_SECONDS=S, each property runs for S seconds with successive seeds, and a
// failing seed is reported.

import * as fc from 'fast-check'
import { commandWith, seed } from './seed.ts'

export { fc }

const secondsMore = Number(process.env['GRIDNODE_PROPERTY_SECONDS'] ?? 0)

/** Fails with the smallest case that violates the property. `numRuns` defaults to 100. */
export async function always<Values>(
  property: fc.Property<Values>,
  options: Pick<fc.Parameters<Values>, 'numRuns' | 'endOnFailure'> = {},
): Promise<void> {
  const end = performance.now() + secondsMore * 1_000
  for (let at = seed; at === seed || performance.now() < end; at++) {
    try {
      await fc.assert(property, { ...options, seed: at })
    } catch (error) {
      if (secondsMore > 0 && error instanceof Error) error.message += `\n${commandWith(at)}`
      throw error
    }
  }
}

// Runs a fixed number of cases for every fuzz target, with the same inputs in every run.
// Use `npm run fuzz -- --minutes M --seed N` for other inputs.

import { assert, suite } from '../harness.ts'
import { seed } from '../seed.ts'
import { allTargets } from './all-targets.ts'
import { copyFields, corpus } from './corpus.ts'
import { bytesKept, bytesKeptAtMost, keptBytesMax } from './memory.ts'
import { fuzz, saved } from './target.ts'

/** The number of cases for the cheapest decoder. More expensive targets get fewer. */
const casesMost = 3_000
const casesLeast = 4
let casesTried = 0
const targets = allTargets()
/** The memory retained at the last full collection. */
let before = bytesKept()

const t = suite('fuzzing')

for (const target of targets) {
  const cases = Math.max(casesLeast, Math.round(casesMost / target.cost))
  t(`${target.name}: survives ${cases} mutated inputs`, async () => {
    const { failure } = await fuzz(target, { seed, cases })
    casesTried += cases
    if (failure) {
      const { error, input } = failure
      const shown = JSON.stringify(input.slice(0, 300))
      const replay = `npm run fuzz -- --replay '${target.name}=${saved(input)}'`
      throw new Error(`${error.message}\n  input: ${shown}\n  replay it with: ${replay}`, {
        cause: error,
      })
    }
    // A full collection costs more than most targets, so it is skipped while little has been added.
    if (bytesKeptAtMost() - before < keptBytesMax / 4) return
    const after = bytesKept()
    const kept = after - before
    before = after
    assert.ok(kept < keptBytesMax, `${kept} bytes are kept`)
  })
}

t('the corpus has the messages of copies, with the states of their recipients', () => {
  for (const field of copyFields) {
    assert.ok(
      corpus().occasions.some(({ encoded }) => encoded.includes(field)),
      field,
    )
  }
})

t.after(() => void process.stdout.write(`${casesTried} changed inputs\n`))

// A property that fails for a few cases in a hundred, so that most seeds do not find the failure.

import { suite } from '../../harness.ts'
import { always, fc } from '../../property.ts'

const t = suite('deliberately failing soak property')

t('fails for seeds that generate a number above 980', async () => {
  await always(
    fc.property(fc.nat(1_000), (number) => number <= 980),
    { numRuns: 2 },
  )
})

// Runs all of the latest release's own tests of commands, and the examples of its manual, against the
// current program. Each file of the release is one test, so its path selects it.
// time limit: 10800 s

import { suite } from '../harness.ts'
import { commandTests, runOwnTests } from '../released/own-tests.ts'

const t = suite('tests of the latest release')

const onCampus = ['docs/user-guide', 'campus/operating', 'campus/rental-peers']

for (const file of [...onCampus.map((name) => `${name}.test.ts`), ...commandTests()]) {
  t(file, (ctx) => runOwnTests(ctx, file))
}

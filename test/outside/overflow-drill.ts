// Runs the overflow drill with many jobs. It kills each kind of process alone, then random sets, and
// then all at once.
//
//   GRIDNODE_E2E_JOBS=200   the number of jobs
// time limit: 3600 s

import { testDrill, victims } from '../campus/overflow/drill-suite.ts'
import { seed } from '../seed.ts'
import { seededRandom } from '../sim/random.ts'

const count = Number(process.env['GRIDNODE_E2E_JOBS'] ?? 200)
const random = seededRandom(seed, 'overflow victims')
const mixed = Array.from({ length: Math.floor(count / 25) }, () => {
  const certain = random.pick(victims)
  return victims.filter((victim) => victim === certain || random.bernoulli(300))
})

testDrill(count, [...victims.toReversed().map((victim) => [victim]), ...mixed, victims])

// The estimate of the saved wait against the simulated truth, on the real traces.

import { assert, suite } from '../../harness.ts'
import { windows } from './native-load.ts'
import { checkWindow } from './saved-wait.ts'

const t = suite('accuracy of the saved wait')

for (const name of Object.keys(windows) as (keyof typeof windows)[]) {
  t(`${name}: the range of every site contains the truth, and the total is within 40%`, () => {
    const measures = checkWindow(name, 'model', { seed: 11, size: 10, cpuSecondsMax: Infinity })
    const of = (text: string): number => measures.find((one) => one.name === text)!.value
    assert.ok(of('jobs that left') > 150)
    assert.equal(of('sites with the truth in range'), 100)
    assert.ok(Math.abs(of('estimate over truth') - 1) < 0.4, `${of('estimate over truth')}`)
  })
}

// Tests the prices of a bid against the price limits that the job's owner has set.

import { microcredits } from '../../../../protocol/base/units.ts'
import { bidPricesOf, tooExpensive } from '../../../../protocol/rules/market/price-limits.ts'
import { ratesFor, type PriceRow } from '../../../../protocol/rules/market/prices.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('price limits of a job')

const cr = (credits: number) => microcredits(BigInt(Math.round(credits * 1_000_000)))
const row: PriceRow = {
  name: 'default',
  task: cr(0.1),
  core_hour: cr(3),
  gib_hour: cr(0),
  gpu_hour: cr(20),
  factor_permille_max: 2_000,
}
const [plain, withGpu] = [
  { cores: 4, gpus: 0 },
  { cores: 4, gpus: 1 },
]

t(
  "[AWARD-7] a bid's prices are the listed rates times the price factor, with GPUs separate from cores",
  () => {
    assert.equal(bidPricesOf(ratesFor(row, plain), 1_500, row, plain), {
      task: cr(0.15),
      core_hour: cr(4.5),
      gib_hour: 0n,
      gpu_hour: 0n,
    })
    assert.equal(ratesFor(row, withGpu).core_hour, cr(8))
    assert.equal(bidPricesOf(ratesFor(row, withGpu), 1_000, row, withGpu), {
      task: cr(0.1),
      core_hour: cr(3),
      gib_hour: 0n,
      gpu_hour: cr(20),
    })
    // Without a price list, the price cannot be split between cores and GPUs.
    assert.equal(bidPricesOf(ratesFor(row, withGpu), 1_000, undefined, withGpu).core_hour, cr(8))
  },
)

t(
  "[AWARD-7] the first bid price above the job's limit is reported, and a price equal to the limit is accepted",
  () => {
    const asked = bidPricesOf(ratesFor(row, withGpu), 1_000, row, withGpu)
    assert.equal(tooExpensive({}, asked), undefined)
    assert.equal(
      tooExpensive({ core_hour: cr(3), gpu_hour: cr(20), task: cr(1) }, asked),
      undefined,
    )
    assert.equal(
      tooExpensive({ core_hour: cr(2.4), gpu_hour: cr(1) }, asked),
      'charges 3.00 per core-hour',
    )
    assert.equal(tooExpensive({ gpu_hour: cr(15) }, asked), 'charges 20.00 per GPU-hour')
  },
)

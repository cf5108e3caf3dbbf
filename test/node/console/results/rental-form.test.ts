// The rental form of the web console, and its messages.

import {
  emptyRentalForm,
  rentalRequest,
  withMachinesAt,
  type RentalForm,
} from '../../../../node/console/page/rentals/rental-form.ts'
import { cancelCostText, siteReason } from '../../../../node/console/page/rentals/rental-text.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('rentals in the web console')

const now = new Date(2030, 0, 20, 12).getTime()

t('machines requested at several sites become one job array restricted to those sites', () => {
  const form = withMachinesAt(withMachinesAt(emptyRentalForm, 'c.example', '2'), 'b.example', '1')
  const result = rentalRequest({ ...form, begin: '2030-01-20T13:00' }, now)
  assert.ok('request' in result)
  const { options, machines, earliestEpochMs, latestEpochMs } = result.request
  assert.equal(options, { walltime: '1h', array: '0-2', sites: 'b.example,c.example' })
  assert.equal(
    machines.map(({ count }) => count),
    [1, 2],
  )
  assert.equal(
    [earliestEpochMs - now, latestEpochMs - earliestEpochMs],
    [3_600_000, 7 * 86_400_000],
  )
  assert.equal(withMachinesAt(form, 'b.example', '').at, [{ site: 'c.example', count: '2' }])
})

t('an error in the rental form names the invalid field', () => {
  const wrong = (change: Partial<RentalForm>): string[] => {
    const result = rentalRequest({ ...emptyRentalForm, ...change }, now)
    return 'errors' in result ? Object.keys(result.errors) : []
  }
  for (const machines of ['', '0', '1.5', '65']) assert.equal(wrong({ machines }), ['machines'])
  assert.equal(wrong({ begin: '2030-01-20T11:00' }), ['begin'])
  assert.equal(wrong({ begin: '2030-01-20T14:00', startBy: '2030-01-20T13:00' }), ['start-by'])
  assert.equal(wrong({ begin: '2030-01-20T14:00', startBy: '2030-01-20T14:00' }), [])
})

t('cancelling is free only before the rental starts', () => {
  const rental = { startEpochMs: now, endEpochMs: now + 3_600_000, confirmed: true }
  assert.match(cancelCostText({ rental, held: '6000000' }, now - 1), /is free.* 6\.00 cr/)
  assert.match(cancelCostText({ rental, held: '6000000' }, now + 600_000), /10m, which is charged/)
})

t('explains why a site made no offer', () => {
  const bid = { site: 'b.example', verdict: 'bid', slots: 2 } as const
  assert.equal(siteReason(bid, 3), '2 of 3 machines are free.')
  assert.match(siteReason({ ...bid, tasksMax: 1 }, 2), 'covers 1 of 2')
  assert.equal(siteReason({ site: 'b.example', verdict: 'silent' }, 1), 'The site did not respond.')
})

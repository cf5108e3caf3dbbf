// The config section `[rentals]`: how many cores a site rents out, and how far ahead.

import * as v from 'valibot'
import { formatDuration } from '../../protocol/base/units.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { RentalRules } from '../../protocol/rules/market/bookings.ts'
import { isAddressSetting } from '../system/published-address.ts'
import * as fields from './fields.ts'
import { key } from './fields.ts'
import type { PricesRead } from './prices.ts'

const aheadSecondsMax = 90 * 86_400

export const rentalsSection = v.object({
  cores: key(
    'Maximum number of cores of all rentals together, at any time. With 0, the site offers no ' +
      'rentals.',
    fields.integer({ min: 0, max: 10_000_000 }),
    0,
  ),
  lead_time_min: key(
    'Minimum time between the booking of a rental and its start.',
    fields.seconds({ min: 1, max: aheadSecondsMax }),
    '10m',
  ),
  lead_time_max: key(
    'Maximum time between the booking of a rental and its start.',
    fields.seconds({ min: 1, max: aheadSecondsMax }),
    '14d',
  ),
  booked_max: key(
    'Maximum number of core-hours that one other site may have booked and not yet started. ' +
      'Cancelling before the start is free, so this limits the loss. 0 means no limit.',
    fields.integer({ min: 0, max: 10 ** 9 }),
    0,
  ),
  address: key(
    'Address under which a rented machine is listed in GRIDNODE_PEERS: "auto" for the first IP ' +
      'address of its node, a network such as "10.1.0.0/16" for its address in that network, ' +
      '"hostname" for its host name, or one host name or IP address for all machines.',
    fields.textAs('"auto", "hostname", a network such as "10.1.0.0/16", or an address', (text) =>
      isAddressSetting(text) ? text : undefined,
    ),
    'auto',
  ),
})

interface RentalsRead {
  readonly rentals: v.InferOutput<typeof rentalsSection>
}

/** Returns undefined if the site offers no rentals. */
export function buildRentals({ rentals }: RentalsRead): RentalRules | undefined {
  if (rentals.cores === 0) return undefined
  return {
    cores: rentals.cores,
    soonestSeconds: rentals.lead_time_min,
    aheadSeconds: rentals.lead_time_max,
    bookedCoreHoursMax: rentals.booked_max,
  }
}

/** Yields the errors that the schemas of individual keys cannot detect. */
export function* rentalIssues({
  rentals,
  price,
  scheduler: { kind = 'embedded' },
}: RentalsRead & PricesRead): fields.Issues {
  if (rentals.lead_time_min >= rentals.lead_time_max) {
    const [soonest, ahead] = [rentals.lead_time_min, rentals.lead_time_max].map(formatDuration)
    yield [
      ['rentals', 'lead_time_max'],
      `expected more than the minimum lead time (${soonest}), got ${ahead}`,
    ]
  }
  if (rentals.cores === 0) return
  const { title, rentals: support } = traitsOf(kind)
  const hasQueue = price.some(([, row]) => row.job_type === 'rentals' && row.queue !== undefined)
  if (support === 'none') {
    yield [['rentals', 'cores'], `${title} cannot rent out cores`]
  } else if (support === 'queue' && !hasQueue) {
    yield [
      ['rentals', 'cores'],
      `${title} makes no reservations here; name a queue in a price row with job_type = "rentals"`,
    ]
  }
}

// Defines the terms on which a site rents out cores, and what each scheduler requires of a booking.

import { traitsOf } from '../jobs/platform/scheduler-traits.ts'

export interface RentalRules {
  /** Maximum cores of all rentals together, at any time. */
  readonly cores: number
  /** The earliest and the latest start, counted from the call. */
  readonly soonestSeconds: number
  readonly aheadSeconds: number
  /** Maximum core-hours that one other site may have booked and not yet started; 0: no limit. */
  readonly bookedCoreHoursMax: number
}

/** [RENT-11] A machine that has not started this long after its time is stopped. */
export const lateStartMs = 120_000

/** [RENT-10] A batch scheduler holds a machine for this long before its start and after its end. */
export const batchMarginSeconds = 300

export function bookingMarginSeconds(scheduler: string): number {
  return traitsOf(scheduler).hasOtherUsers ? batchMarginSeconds : 0
}

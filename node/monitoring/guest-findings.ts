// Reports the defaults for guest jobs that a site has got by an upgrade, and not by its own choice.

import type { DriverFinding as Found } from '../scheduler/driver.ts'
import type { HealthFacts } from './health-facts.ts'

const defaults = {
  yield_for: {
    text: 'a pending guest job gets the priority of a local job after six hours',
    todo: 'guests.yield_for = "6h" to keep this, or "365d" to keep guests last',
  },
  copies: {
    text: 'the site accepts guest jobs that are also queued at other sites',
    todo: 'guests.copies = true to keep this, or false to refuse them',
  },
}

export function checkGuestPolicy({ unsetGuestKeys = [] }: HealthFacts): Found | undefined {
  const unset = unsetGuestKeys.map((name) => defaults[name])
  if (unset.length === 0) return undefined
  return {
    text: `by default, ${unset.map(({ text }) => text).join(', and ')}`,
    todo: unset.map(({ todo }) => `set ${todo}`).join('; '),
    count: unset.length,
  }
}

// Tests when tasks of other sites may run at a site: the manual's example, then random walltimes at
// random times.

import { parseHours } from '../../../../protocol/rules/jobs/hours.ts'
import {
  guestBlocker,
  guestSpan,
  guestStartBy,
  type GuestRules,
} from '../../../../protocol/rules/market/guests.ts'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'

const t = suite('hours in which a host runs remote jobs')

const hours = ['mon-fri 18:00-08:00', 'sat-sun'].flatMap((text) =>
  assert.accepted(parseHours(text)),
)
const rules: GuestRules = { hours, offsetMinutes: 60, cores: 0 }
/** A time in the week that began on Monday, January 5, 1970, in the site's local time. */
const at = (day: number, hour: number, minute = 0): number =>
  Date.UTC(1970, 0, 5 + day, hour - 1, minute)
const hour = 3_600

t('[GUEST-1] a task must end within the permitted hours, and a refusal states those hours', () => {
  const why = (day: number, time: number, walltime: number): string | undefined =>
    guestBlocker(rules, walltime, at(day, time))
  assert.equal(why(1, 4, 3 * hour), undefined)
  assert.equal(why(1, 4, 4 * hour), 'guest hours end at 08:00: 3h59m left')
  assert.equal(why(1, 12, 60), 'guest hours start at 18:00')
  assert.equal(why(4, 20, 50 * hour), undefined, 'from Friday evening to the end of Sunday')
  assert.equal(why(4, 20, 60 * hour), 'guest hours end at mon 00:00: 2d3h left')
  assert.equal(guestBlocker({ ...rules, hours: [] }, 10 ** 7, at(1, 12)), undefined)
})

t(
  '[GUEST-1] a random task that is allowed to start never runs outside the permitted hours',
  async () => {
    await always(
      fc.property(
        fc.nat(7 * 24 * 60 - 1),
        fc.integer({ min: 1, max: 4 * 86_400 }),
        (minute, walltime) => {
          const now = at(0, 0, minute)
          const startBy = guestStartBy(rules, walltime, now)!
          assert.equal(guestBlocker(rules, walltime, now) === undefined, startBy >= now)
          if (startBy < now) return
          for (const start of [now, startBy]) {
            for (let passed = 0; passed <= walltime; passed += 900) {
              const moment = start + Math.min(passed, walltime) * 1_000
              assert.equal(
                guestSpan(rules, moment).fromEpochMs,
                moment,
                'the time is within guest hours',
              )
            }
          }
        },
      ),
      { numRuns: 1_000 },
    )
  },
)

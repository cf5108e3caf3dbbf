// Tests weekly hours: their formats, and when they open and close, also across a UTC offset change.

import {
  closesAt,
  opensAt,
  parseHours,
  parseHoursParts,
  weekTime,
  type Zone,
} from '../../../../protocol/rules/jobs/hours.ts'
import { assert, suite } from '../../../harness.ts'
import { at, hours } from './week.ts'

const t = suite('weekly time windows')
const utc: Zone = { offsetMinutes: 0 }

t("[QUEUE-5] a window can span midnight and the weekend, and uses the site's local time", () => {
  const night = hours('mon-fri 18:00-08:00', 'sat-sun')
  const waits = (day: number, hour: number, offsetMinutes = 0): number =>
    (opensAt(night, at(day, hour), { offsetMinutes }) - at(day, hour)) / 3_600_000
  assert.equal(waits(0, 17), 1)
  assert.equal(waits(0, 18), 0)
  assert.equal(waits(1, 7), 0)
  assert.equal(waits(1, 8), 10)
  assert.equal(waits(4, 12), 6)
  assert.equal(waits(5, 12), 0)
  assert.equal(waits(6, 23), 0)
  assert.equal(waits(0, 0), 18, 'Sunday ends at midnight')
  assert.equal(waits(0, 17, 60), 0, 'it is already six in local time')
  const late = hours('sun 22:00-06:00')
  assert.equal(opensAt(late, at(0, 5), utc), at(0, 5), 'Sunday night ends on Monday')
  assert.equal(opensAt(late, at(0, 6), utc), at(6, 22))
  assert.equal(opensAt(hours('12:00-13:00'), at(2, 13), utc), at(3, 12))
  for (const wrong of ['', 'mo', 'mon-xyz', '25:00-26:00', '10:00', 'mon 10:61-11:00']) {
    assert.ok(!parseHours(wrong).ok, wrong)
  }
})

t('adjacent windows merge, and close at the end of the last one', () => {
  const night = hours('mon-fri 18:00-08:00', 'sat-sun')
  assert.equal(closesAt(night, at(0, 18), utc), at(1, 8))
  assert.equal(closesAt(night, at(1, 7, 59), utc), at(1, 8))
  assert.equal(closesAt(night, at(1, 8), utc), at(1, 8), 'closed')
  assert.equal(closesAt(night, at(4, 20), utc), at(7, 0), 'from Friday night to the end of Sunday')
  assert.equal(closesAt(hours('sun 22:00-06:00'), at(0, 5), utc), at(0, 6))
  assert.equal(closesAt(hours('mon-sun'), at(2, 5), utc), undefined)
  assert.equal(closesAt([], at(2, 5), utc), undefined)
})

t(
  'times such as 8:00 and lists of days are normalized to the format of released gridnode versions',
  () => {
    const texts = (text: string): string[] =>
      assert.accepted(parseHoursParts(text)).map((part) => part.text)
    assert.equal(texts('Mon-Fri 8:00-18:00'), ['mon-fri 08:00-18:00'])
    assert.equal(texts('sat,sun'), ['sat', 'sun'])
    assert.equal(texts('mon, fri-sun 22:30-6:00'), ['mon 22:30-06:00', 'fri-sun 22:30-06:00'])
    assert.equal(texts('0:00-24:00'), ['00:00-24:00'])
    assert.equal(hours('sat,sun'), hours('sat-sun'))
    for (const wrong of [
      'sat,',
      ',sun',
      'sat,,sun',
      'sat sun',
      'mon-tue-wed',
      '8-18',
      '8:0-9:00',
    ]) {
      assert.ok(!parseHours(wrong).ok, wrong)
    }
  },
)

t('[PRICE-8] windows stay in local time across both daylight saving transitions', () => {
  const [stepMs, dayMs] = [30 * 60_000, 86_400_000]
  const changeMs = at(6, 1)
  for (const [before, after] of [
    [60, 120],
    [120, 60],
  ] as const) {
    const zone = {
      offsetMinutes: before,
      offsetChanges: [{ at_ms: changeMs, offset_minutes: after }],
    }
    assert.equal(weekTime(changeMs, zone), { day: 'sun', time: after === 120 ? '03:00' : '02:00' })
    for (const text of ['20:00-07:00', '02:00-02:30', '02:30-03:00', '00:00-02:00', 'sun', 'mon']) {
      const spans = hours(text)
      const isOpen = (ms: number): boolean =>
        opensAt(spans, ms + (ms < changeMs ? before : after) * 60_000, utc) ===
        ms + (ms < changeMs ? before : after) * 60_000
      const first = (fromMs: number, wanted: boolean): number =>
        isOpen(fromMs) === wanted ? fromMs : first(fromMs + stepMs, wanted)
      for (let now = changeMs - dayMs; now < changeMs + dayMs; now += stepMs) {
        assert.equal(
          [opensAt(spans, now, zone), closesAt(spans, now, zone)],
          [first(now, true), first(now, false)],
          `${text} at ${now}`,
        )
      }
    }
  }
})

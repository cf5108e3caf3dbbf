// Tests a job's earliest start time, in the submitter's local time.

import { epochMsOf, fixedZone, parsePastTime } from '../../../protocol/scripts/job-times.ts'
import { nextTime, readTime } from '../../../protocol/scripts/options/begin-time.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('parsing of begin times')

t('"tomorrow" means the next day, at midnight or at a given time', () => {
  const now = { year: 2026, month: 3, day: 31, hour: 18, minute: 0, second: 0 }
  const at = (text: string): unknown => {
    const { begin } = assert.accepted(readTime(text))
    return begin?.kind === 'at' ? Object.values(nextTime(begin, now)) : begin
  }
  assert.equal(at('tomorrow'), [2026, 3, 32, 0, 0, 0])
  assert.equal(at('tomorrow 16:00'), [2026, 3, 32, 16, 0, 0])
  assert.equal(at('19:30 tomorrow'), [2026, 3, 32, 19, 30, 0])
  assert.equal(at('17:00'), [2026, 3, 32, 17, 0, 0])
  assert.equal(at('19:00'), [2026, 3, 31, 19, 0, 0])
})

/** Monday, 12:00 in the user's time zone. */
const clock = { nowEpochMs: Date.parse('2026-12-28T10:00Z'), zone: fixedZone(120) }

t('accepts RFC 3339, the forms that gridnode prints, and those of Slurm', () => {
  for (const [text, utc] of Object.entries({
    '2026-12-28 18:00': '2026-12-28T16:00',
    '2026-12-28T18:00Z': '2026-12-28T18:00',
    '2026-12-28 18:00:05Z': '2026-12-28T18:00:05',
    '2026-12-28T18:00+01:00': '2026-12-28T17:00',
    '2026-12-28T18:00:00.250-03:30': '2026-12-28T21:30:00.250',
    '2026-12-28 18:00:00 +0530': '2026-12-28T12:30',
    '2028-02-29': '2028-02-28T22:00',
    'Friday 18:00': '2027-01-01T16:00',
    ' fri, 6 PM\r': '2027-01-01T16:00',
    'mon 18:00': '2026-12-28T16:00',
    'mon 11:00': '2027-01-04T09:00',
    'mon 11:00 UTC': '2026-12-28T11:00',
    'sun 23:30 UTC-11:00': '2026-12-28T10:30',
    '18:00 UTC-05:00': '2026-12-28T23:00',
    '18:00 -0500': '2026-12-28T23:00',
    '2026-12-28 18:00-05:00': '2026-12-28T23:00',
    '16:00-0120': '2027-01-20T14:00',
    '01/20/30-12:34': '2030-01-20T10:34',
    'now+1h30m': '2026-12-28T11:30',
    'now+90': '2026-12-28T10:01:30',
  })) {
    const { begin } = assert.accepted(readTime(text))
    assert.equal(epochMsOf(begin!, clock), Date.parse(`${utc}Z`), text)
  }
})

t('rejects dates that do not exist, and ambiguous zones and days', () => {
  const texts = [
    '2027-02-29',
    '04/31',
    '18:00 CST',
    '18:00+24:00',
    '20:00-04:00',
    'fri 9:00-11:00',
    '2026-12-28 14:00-16:00',
    't 18:00',
    'fri 18',
    'now-1h',
    '',
  ]
  assert.equal(
    texts.filter((text) => readTime(text).ok),
    [],
  )
})

t('a query of past events completes a time backward', () => {
  for (const [text, utc] of Object.entries({
    '09:30': '2026-12-28T07:30',
    today: '2026-12-27T22:00',
    'yesterday 18:00Z': '2026-12-27T18:00',
    'fri 18:00': '2026-12-25T16:00',
    'now-2hours': '2026-12-28T08:00',
    'now-104weeks': '2024-12-30T10:00',
    'now+104weeks': '2028-12-25T10:00',
    '9999-12-31': '9999-12-30T22:00',
    'now-9999weeks': '1970-01-01T00:00',
    '03/14': '2026-03-13T22:00',
  })) {
    assert.equal(parsePastTime(text, clock), Date.parse(`${utc}Z`), text)
  }
})

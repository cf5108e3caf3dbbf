// Tests the tables of offsets that are built from the names of time zones.

import { zoneNamed } from '../../../node/config/time-zone.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('time zones in the config')

t('a zone has every change of its offset from 2025 to 2074', () => {
  const { offsetMinutes, offsetChanges = [] } = zoneNamed('Australia/Lord_Howe')!
  assert.equal([offsetMinutes, offsetChanges.length], [660, 100])
  assert.equal(offsetChanges[0], { at_ms: Date.UTC(2025, 3, 5, 15), offset_minutes: 630 })
})

t('an abbreviation is a name, and a time or an offset is not', () => {
  assert.equal(zoneNamed('JST'), { timeZone: 'JST', offsetMinutes: 540 })
  for (const name of ['T12Z', '+01:00', 'Europe/Nowhere', ''])
    assert.equal(zoneNamed(name), undefined, name)
})

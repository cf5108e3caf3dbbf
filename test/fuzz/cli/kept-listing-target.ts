// Fuzzes the parsers of a host's listings of a task's directory.

import {
  parseKeptListing,
  parseRunningListing,
} from '../../../protocol/rules/jobs/data/kept-listing.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const entry = { name: 'a', kind: 'file', sizeBytes: 1, modifiedEpochMs: 2, mode: 0o644 }

export const keptListingTarget: Target = {
  name: 'kept-listing',
  cost: 1,
  seeds: () => [JSON.stringify([entry, { ...entry, kind: 'other', target: '../b' }])],
  check(input) {
    for (const { name, mode } of parseKeptListing(input) ?? []) {
      requireThat(name !== '' && !name.includes('/'), 'an entry has one name')
      requireThat(mode <= 0o777, 'an entry has no setuid bit')
    }
    for (const { name, sizeBytes } of parseRunningListing(input) ?? []) {
      requireThat(name !== '' && !name.includes('/'), 'an entry has one name')
      requireThat(Number.isSafeInteger(sizeBytes) && sizeBytes >= 0, 'a size is a count')
    }
  },
}

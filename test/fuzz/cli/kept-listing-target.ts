// Fuzzes the parser of a host's listing of a kept directory.

import { parseKeptListing } from '../../../protocol/rules/jobs/data/kept-listing.ts'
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
  },
}

// Keeps payments and credit notes in the current period while a sequence is dated in the future.

import type { SiteName } from '../../base/ids.ts'
import { dated } from '../../rules/ledger/billing-references.ts'
import { clockToleranceMs } from '../../rules/ledger/billing-time.ts'
import { directionOf } from '../../rules/ledger/pairs.ts'
import type { Turn } from '../model/turn.ts'

export function datedFor({ view, self, now }: Turn, to: SiteName, reference: string): string {
  const isAhead = directionOf(view, self.site, to).at > now + clockToleranceMs
  return isAhead ? dated(reference, now) : reference
}

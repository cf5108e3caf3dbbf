// Formats a site's response to a call for bids as one line.

import type { WhyRow } from '../../protocol/api/jobs.ts'
import { amountText } from '../../protocol/base/amount-text.ts'
import { reasonName } from '../../protocol/base/standard-names.ts'
import { formatBytes, formatDuration, plural } from '../../protocol/base/units.ts'
import { allocatedText } from '../../protocol/rules/market/allocation-unit.ts'

const verdicts: Readonly<Record<WhyRow['verdict'], string>> = {
  bid: 'bids',
  refused: 'refuses',
  unfit: 'is not eligible',
  silent: 'did not respond',
  not_asked: 'was not invited',
  late: 'responded too late',
}

/** Formats a line such as `b.example bids 8 slots, 0.01 cr per task, start now, done in 2m`. */
export function bidText(row: WhyRow): string {
  if (row.verdict !== 'bid') return `${row.site} ${verdicts[row.verdict]}${reasonText(row)}`
  const parts: string[] = []
  if (row.slots === 0) parts.push('a place in its queue')
  else if (row.slots !== undefined) parts.push(plural(row.slots, 'slot'))
  if (row.taskPrice !== undefined) parts.push(`${amountText(row.taskPrice)} per task`)
  if (row.transferSeconds) parts.push(`${formatBytes(row.transferBytes ?? 0)} to move`)
  if (isStartUnknown(row)) parts.push('start unknown')
  else if (row.slots === 0)
    parts.push(`start ${inSeconds(row.startInSeconds!)} or sooner by backfill`)
  else if (row.startInSeconds !== undefined) parts.push(`start ${inSeconds(row.startInSeconds)}`)
  if (row.completionInSeconds !== undefined) {
    parts.push(`done ${inSeconds(row.completionInSeconds)}`)
  }
  return `${row.site} bids ${parts.join(', ')}`
}

/** A bid without a free slot does not start now, even if the site states no delay. */
export function isStartUnknown({ slots, startInSeconds }: WhyRow): boolean {
  return slots === 0 && !startInSeconds
}

export function verdictText(row: WhyRow): string {
  return verdicts[row.verdict]
}

function inSeconds(seconds: number): string {
  return seconds <= 0 ? 'now' : `in ${formatDuration(seconds)}`
}

export function reasonText(row: WhyRow): string {
  // The detail of a placement says more than its code.
  const isExplained = row.reason === 'placement' && row.detail !== undefined
  const code = row.reason === undefined || isExplained ? '' : ` (${reasonName(row.reason)})`
  return `${code}${row.detail === undefined ? '' : `: ${row.detail}`}`
}

/** [SPARE-2] [UNIT-2] Describes the unusual terms of a bid. Returns undefined if it has none. */
export function bidTermsText({ site, noticeSeconds, allocated }: WhyRow): string | undefined {
  const terms = [
    noticeSeconds !== undefined && `interruptible, with ${formatDuration(noticeSeconds)} of notice`,
    allocated && allocatedText(allocated),
  ].filter(Boolean)
  return terms.length === 0 ? undefined : `${site}: ${terms.join('; ')}`
}

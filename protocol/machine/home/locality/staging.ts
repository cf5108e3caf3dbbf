// Derives from a host's reports how far the staging of a tranche is, how fast the host fetches, and
// which pieces it has [PLACE-1] [PLACE-2].

import type { SiteName } from '../../../base/ids.ts'
import type { StagedTransfer } from '../../../rules/market/locality/staged.ts'
import { rateOf, rateSamplesMax } from '../../../rules/market/locality/transfer.ts'
import type { HomeTranche } from '../../model/home-records.ts'
import type { SiteRates } from '../../model/locality-records.ts'
import type { Report } from '../../model/messages.ts'
import { change, type Turn } from '../../model/turn.ts'
import { notePieces } from './site-pieces.ts'

const noRates: SiteRates = { home: [], urls: [] }
const ofResults = 'results'

/** Handles the newest report of a live tranche. */
export function noteStaging(turn: Turn, tranche: HomeTranche, report: Report): void {
  const { view, now } = turn
  for (const from of ['home', 'urls'] as const) {
    const transfer = report.staged?.[from]
    if (transfer) noteRate(turn, tranche.host, { from, of: tranche.id, transfer })
  }
  noteProgress(turn, tranche, report)
  const pieces = view.get('jobPieces', tranche.job)
  const hasRun = report.phase === 'running' || report.tasks.some((task) => task.started_ms > 0)
  if (!pieces || !hasRun) return
  if ((view.get('homeContracts', tranche.contract)?.stagedEpochMs ?? 0) > now) {
    change(turn, 'homeContracts', tranche.contract, { stagedEpochMs: now })
  }
  // The pieces describe the latest merged inputs, which an earlier tranche does not have.
  const merged = view.get('inherited', tranche.job)?.inputs
  if (merged && merged.tree !== tranche.inputs?.tree) return
  notePieces(turn, tranche.host, pieces.common)
}

/** [PLACE-2] The rate of results replaces that of inputs until the latter is measured. */
export function noteResultRate({ view }: Turn, site: SiteName, bytesPerMs: number): void {
  const known = view.get('siteRates', site) ?? noRates
  if (known.home.some(({ of }) => of !== ofResults)) return
  view.put('siteRates', site, { ...known, home: [{ of: ofResults, bytesPerMs }] })
}

function noteRate(
  { view }: Turn,
  site: SiteName,
  measured: {
    readonly from: 'home' | 'urls'
    readonly of: string
    readonly transfer: StagedTransfer
  },
): void {
  const { from, of, transfer } = measured
  const bytesPerMs = rateOf(transfer)
  if (bytesPerMs === undefined) return
  const known = view.get('siteRates', site) ?? noRates
  const others = known[from].filter((one) => one.of !== of && one.of !== ofResults)
  const samples = [...others, { of, bytesPerMs }]
  view.put('siteRates', site, { ...known, [from]: samples.slice(-rateSamplesMax) })
}

function noteProgress({ view }: Turn, { id, job }: HomeTranche, { phase, staged }: Report): void {
  const known = view.get('stagings', job) ?? {}
  const isStaging = phase === 'staging'
  if (isStaging ? !staged : !known[id]) return
  const others = Object.entries(known).filter(
    ([other]) => other !== id && view.get('homeTranches', other)?.state.kind === 'live',
  )
  const active = isStaging && staged ? [...others, [id, staged] as const] : others
  if (active.length === 0) view.remove('stagings', job)
  else view.put('stagings', job, Object.fromEntries(active))
}

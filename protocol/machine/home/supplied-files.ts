// Decides when a host may fetch offered files [SUPPLY-6], and records which it has fetched [SUPPLY-7].

import { fromBase64, toBase64 } from '../../base/crypto.ts'
import type { JobId, SiteName } from '../../base/ids.ts'
import { rangesSize, subtractRanges } from '../../base/ranges.ts'
import type { EventOf } from '../model/events.ts'
import type { HomeContract, SuppliedFiles } from '../model/home-records.ts'
import { answer, type Turn } from '../model/turn.ts'
import { trancheIdsOf } from './archive/job-records.ts'

/** The report of a start may be delayed, so the right to run a task suffices. */
export function mayRunTasks(view: Pick<Turn['view'], 'get'>, contract: HomeContract): boolean {
  return contract.tranches.some((id) => {
    const tranche = view.get('homeTranches', id)
    if (tranche?.state.kind !== 'live') return false
    return rangesSize(subtractRanges(tranche.open, tranche.ceded ?? [])) > 0
  })
}

export function suppliedOf(
  view: Pick<Turn['view'], 'get' | 'having'>,
  job: JobId,
): (SuppliedFiles & { readonly host: SiteName })[] {
  const sources = [...(view.get('jobs', job)?.contracts ?? []), ...trancheIdsOf(view, job)]
  return sources.flatMap((id) => {
    const record = view.get('suppliedFiles', id)
    if (!record) return []
    const { host } = view.get('homeTranches', id) ?? view.get('homeContracts', id)!
    return { ...record, host }
  })
}

/** Returns the positions of the recorded files, in ascending order. */
export function positionsOf({ files }: SuppliedFiles): number[] {
  const positions: number[] = []
  for (const [at, byte] of fromBase64(files)!.entries())
    for (let bit = 0; byte >> bit > 0; bit++) if ((byte >> bit) & 1) positions.push(8 * at + bit)
  return positions
}

function withPositions(files: string, positions: readonly number[]): string {
  const before = fromBase64(files)!
  const bits = new Uint8Array(
    positions.reduce((n, at) => Math.max(n, (at >> 3) + 1), before.length),
  )
  bits.set(before)
  for (const at of positions) bits[at >> 3]! |= 1 << (at & 7)
  return toBase64(bits)
}

/** The response follows the commit, and the files follow the response. */
export function onFilesSupplied(turn: Turn, event: EventOf<'filesSupplied'>): void {
  const { request, source, tree, positions } = event
  const { view } = turn
  const contract = view.get('homeContracts', view.get('homeTranches', source)?.contract ?? source)
  const known = view.get('suppliedFiles', source) ?? { tree, files: '' }
  // A job without unsettled tranches may be archived.
  if (!contract?.tranches.length || known.tree !== tree) {
    const detail = 'the host has no task with these inputs'
    return answer(turn, request, { kind: 'refused', code: 'not_found', detail })
  }
  const files = withPositions(known.files, positions)
  if (files !== known.files) view.put('suppliedFiles', source, { tree, files })
  answer(turn, request, { kind: 'done', detail: 'recorded' })
}

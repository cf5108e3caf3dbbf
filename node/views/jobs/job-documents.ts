// Collects the private documents of a job at this site, as the lines of a file with which an
// auditor can verify the commitments in the ledger (protocol/rules/audit/documents.ts).

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { formatDocument, type PrivateDocument } from '../../../protocol/rules/audit/documents.ts'
import { trancheDocument } from '../../../protocol/rules/market/contract.ts'
import type { DocumentsResponse } from '../../http/api/ledger.ts'
import type { ApiRefusal } from '../../http/refusal.ts'
import { get, sorted } from '../../loop/tables.ts'
import type { Store } from '../../store/level.ts'

interface Found {
  readonly lines: Set<string>
  readonly missing: string[]
}

/** `name` is a job id or a prefix of one. */
export async function jobDocuments(
  tables: Tables,
  store: Pick<Store, 'get'>,
  name: string,
): Promise<Outcome<DocumentsResponse, ApiRefusal>> {
  const stored = sorted(tables, 'documentsKept').map(([key]) => key)
  const ids = new Set<string>(
    [
      ...(tables.get('jobs')?.keys() ?? []),
      ...sorted(tables, 'hostJobs').map(([, { job }]) => job),
      ...stored.map((key) => key.split('/')[0] ?? ''),
    ].filter((id) => id.startsWith(name)),
  )
  if (ids.size > 1) {
    const detail = `job id ${name} is ambiguous (${ids.size} matches); add more digits`
    return refuse({ reason: 'ambiguous', detail })
  }
  const [job] = ids
  if (job === undefined) {
    const detail = `job ${name} not found: it is unknown at this site or has been purged`
    return refuse({ reason: 'not_found', detail })
  }
  const found: Found = { lines: new Set(), missing: [] }
  atHome(tables, job, found)
  atHost(tables, job, found)
  for (const key of stored.filter((one) => one.startsWith(`${job}/`))) {
    const lines = (await store.get('documentLines', key)) as readonly string[] | undefined
    for (const line of lines ?? []) found.lines.add(line)
  }
  return ok({ lines: [...found.lines], missing: found.missing })
}

function add({ lines }: Found, document: PrivateDocument): void {
  lines.add(formatDocument(document))
}

function atHome(tables: Tables, job: string, found: Found): void {
  const note = get(tables, 'jobNotes', job)
  if (!note) return
  const contracts = sorted(tables, 'homeContracts')
    .map(([, contract]) => contract)
    .filter((contract) => contract.job === job && contract.sid !== '')
  if (contracts.length === 0) {
    found.missing.push(
      `job ${job} did not run at another site, so the ledger commits to its tasks only in the ` +
        'daily digest (gridnode ledger digest DAY)',
    )
    return
  }
  add(found, { kind: 'job', note: note.note })
  const auctions = new Map(sorted(tables, 'auctions').map(([, one]) => [one.id, one]))
  for (const contract of contracts) {
    const entry = auctions.get(contract.auction)?.entries[contract.host]
    if (entry?.kind === 'bid') add(found, { kind: 'bid', note: entry.note })
    else
      found.missing.push(
        `the bid of ${contract.host} for contract ${contract.id} is no longer stored`,
      )
    found.missing.push(
      `the metering records of contract ${contract.id} must be obtained from ${contract.host}`,
    )
  }
  for (const [, tranche] of sorted(tables, 'homeTranches')) {
    if (tranche.job !== job || tranche.hold === '') continue
    add(found, { kind: 'tranche', ...trancheDocument(tranche) })
  }
}

/**
 * Adds the documents of work that has not been claimed yet. The others are stored separately from
 * these records.
 */
function atHost(tables: Tables, job: string, found: Found): void {
  for (const [contract, known] of sorted(tables, 'hostJobs')) {
    if (known.job !== job || get(tables, 'hostContracts', contract)?.sid === '') continue
    add(found, { kind: 'job', note: known.note })
    for (const [, tranche] of sorted(tables, 'hostTranches')) {
      const { hold, salt, contract: under } = tranche
      if (under !== contract || hold === '' || salt === '') continue
      add(found, { kind: 'tranche', ...trancheDocument(tranche) })
    }
  }
}

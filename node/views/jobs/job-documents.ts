// Collects the private documents of a job at this site, as the lines of a file with which an
// auditor can verify the commitments in the ledger (protocol/rules/audit/documents.ts).

import type { DocumentsResponse } from '../../../protocol/api/ledger.ts'
import { compareBytes, type JobId } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { trancheIdsOf } from '../../../protocol/machine/home/archive/job-records.ts'
import { formatDocument, type PrivateDocument } from '../../../protocol/rules/audit/documents.ts'
import { trancheDocument } from '../../../protocol/rules/market/contract.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { get, sorted, viewOf } from '../../loop/tables.ts'
import type { Store } from '../../store/level.ts'
import { jobsCalled } from './archived-jobs.ts'

interface Found {
  readonly lines: Set<string>
  readonly missing: string[]
}

/** `name` is a job's number, its id or a prefix of it. */
export async function jobDocuments(
  tables: Tables,
  store: Pick<Store, 'range'>,
  name: string,
): Reply<DocumentsResponse> {
  // A short number is no prefix.
  const prefix = name.length < 4 ? '-' : name
  const ids = new Set<string>([
    ...(await jobsCalled(tables, name)).map(({ id }) => id),
    ...sorted(tables, 'hostJobs').flatMap(([, { job }]) => (job.startsWith(prefix) ? [job] : [])),
  ])
  const stored: string[] = []
  for await (const [key, lines] of store.range('documentLines', prefix, `${prefix}~`)) {
    if (ids.add(key.slice(0, key.indexOf('/'))).size > 1) break
    stored.push(...(lines as readonly string[]))
  }
  if (ids.size > 1) {
    return refused('ambiguous', `job id ${name} is ambiguous; add more digits`)
  }
  const [job] = ids
  if (job === undefined) {
    return refused(
      'not_found',
      `job ${name} not found: it is unknown at this site or has been purged`,
    )
  }
  const found: Found = { lines: new Set(), missing: [] }
  atHome(tables, job, found)
  atHost(tables, job, found)
  for (const line of stored) found.lines.add(line)
  return ok({ lines: [...found.lines], missing: found.missing })
}

function add({ lines }: Found, document: PrivateDocument): void {
  lines.add(formatDocument(document))
}

function atHome(tables: Tables, job: string, found: Found): void {
  const note = get(tables, 'jobNotes', job)
  if (!note) return
  const contracts = (get(tables, 'jobs', job)?.contracts ?? [])
    .toSorted(compareBytes)
    .flatMap((id) => get(tables, 'homeContracts', id) ?? [])
    .filter(({ sid }) => sid !== '')
  if (contracts.length === 0) {
    found.missing.push(
      `job ${job} did not run at another site, so the ledger commits to its tasks only in the ` +
        'daily digest (gridnode billing ledger digest DAY)',
    )
    return
  }
  add(found, { kind: 'job', note: note.note })
  for (const contract of contracts) {
    const auction = get(tables, 'auctionKeys', contract.auction) ?? ''
    const entry = get(tables, 'auctions', auction)?.entries[contract.host]
    if (entry?.kind === 'bid') add(found, { kind: 'bid', note: entry.note })
    else
      found.missing.push(
        `the bid of ${contract.host} for contract ${contract.id} is no longer stored`,
      )
    found.missing.push(
      `the metering records of contract ${contract.id} must be obtained from ${contract.host}`,
    )
  }
  for (const id of trancheIdsOf(viewOf(tables), job as JobId)) {
    const tranche = get(tables, 'homeTranches', id)
    if (!tranche || tranche.hold === '') continue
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

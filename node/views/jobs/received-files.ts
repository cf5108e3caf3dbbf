// [SUPPLY-7] Lists what each other site has received of a job's inputs.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { compareBytes, parseHash, type Hash, type JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { trancheIdsOf } from '../../../protocol/machine/home/archive/job-records.ts'
import { positionsOf, suppliedOf } from '../../../protocol/machine/home/supplied-files.ts'
import type { SuppliedFiles } from '../../../protocol/machine/model/home-records.ts'
import { defersOffered } from '../../../protocol/rules/jobs/data/lookups.ts'
import { inputClassesOf } from '../../home/input-classes.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { ignoreStagingError } from '../../staging/staging-error.ts'
import { BoundedMap } from '../../system/bounded-map.ts'

type Row = NonNullable<JobDetail['received']>[number]

interface Inputs {
  readonly site: string
  /** The tree of its latest tranche. */
  readonly tree: Hash
  readonly isDeferred: boolean
  readonly records: readonly SuppliedFiles[]
}

/** Keeps the details of a job within one message between sites, whatever the length of its paths. */
const briefCharactersMax = 4_000
const briefNamesMax = 10
/** Clients poll the details of many jobs, whose manifests may be large. */
const briefRows = new BoundedMap<Hash, Row>(2_000)

/** @param isComplete lists all names instead of the first few */
export async function receivedFiles(
  { tables, chunks }: { readonly tables: Tables; readonly chunks: ChunkStore },
  job: JobId,
  isComplete = false,
): Promise<Pick<JobDetail, 'received'>> {
  const received: Row[] = []
  let characters = 0
  for (const inputs of inputsBySite(tables, job)) {
    const row = await (isComplete ? rowOf(chunks, inputs, Infinity) : briefRowOf(chunks, inputs))
    const offeredPaths = row.offeredPaths.filter(
      ({ length }) => isComplete || (characters += length) <= briefCharactersMax,
    )
    received.push({ ...row, offeredPaths })
  }
  return received.length > 0 ? { received } : {}
}

function inputsBySite(tables: Tables, job: JobId): Inputs[] {
  const document = get(tables, 'jobNotes', job)?.document
  if (!document) return []
  const view = viewOf(tables)
  const tranches = trancheIdsOf(view, job)
    .map((id) => view.get('homeTranches', id)!)
    // Only a tranche at the home has no credit hold.
    .filter(({ hold }) => hold !== '')
    .sort((a, b) => a.start.awardedEpochMs - b.start.awardedEpochMs)
  const trees = new Map<string, Hash>()
  for (const { host, inputs, restarts, ownerInputs } of tranches) {
    // The home does not keep checkpoints.
    const tree = parseHash((restarts ? ownerInputs : inputs?.tree) ?? document.inputs)
    if (tree) trees.set(host, tree)
  }
  const records = Map.groupBy(suppliedOf(view, job), ({ host }): string => host)
  const isDeferred = defersOffered(document)
  return [...trees]
    .sort(([a], [b]) => compareBytes(a, b))
    .map(([site, tree]) => ({ site, tree, isDeferred, records: records.get(site) ?? [] }))
}

async function briefRowOf(store: ChunkStore, inputs: Inputs): Promise<Row> {
  const key = sha256Hex(JSON.stringify(inputs))
  const row = briefRows.get(key) ?? (await rowOf(store, inputs, briefNamesMax))
  briefRows.refresh(key, row)
  return row
}

/** A manifest that was lost, as by a restore, costs the names of its files but not their number. */
async function rowOf(store: ChunkStore, inputs: Inputs, namesMax: number): Promise<Row> {
  const classesOf = (tree: Hash) => inputClassesOf(store, tree).catch(ignoreStagingError)
  const paths = new Set<string>()
  let unlisted = 0
  for (const [tree, records] of Map.groupBy(inputs.records, (record) => record.tree)) {
    const positions = [...new Set(records.flatMap(positionsOf))].sort((a, b) => a - b)
    const classes = paths.size < namesMax ? await classesOf(tree) : undefined
    if (classes) for (const at of positions) paths.add(classes.offeredPaths[at]!)
    else unlisted += positions.length
  }
  const latest = await classesOf(inputs.tree)
  const named = latest && {
    files: latest.namedPaths.length + (inputs.isDeferred ? 0 : latest.offeredPaths.length),
    ...(namesMax === Infinity && {
      paths: [...latest.namedPaths, ...(inputs.isDeferred ? [] : latest.offeredPaths)],
    }),
    bytes: latest.namedBytes + (inputs.isDeferred ? 0 : latest.offeredBytes),
  }
  return {
    site: inputs.site,
    ...(named && { named }),
    offered: paths.size + unlisted,
    offeredPaths: [...paths].slice(0, namesMax),
  }
}

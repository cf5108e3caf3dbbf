// Checks the data of calls and jobs against this host's configuration [DATA-3], and against the
// size that the call announced [PRICE-9].

import type { SiteName } from '../../base/ids.ts'
import { rangesSize } from '../../base/ranges.ts'
import { formatBytes } from '../../base/units.ts'
import { sourceBytesFor } from '../../rules/jobs/data/data-needs.ts'
import type { SignedJob } from '../../rules/jobs/job.ts'
import { needsOf, whyNoData, type SiteResources } from '../../rules/jobs/needs.ts'
import { ownInputBytes } from '../../rules/jobs/platform/home-software.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { CalledSize } from '../../rules/market/contract.ts'
import { dataAbilities, offeredData, type DataCapacity } from '../../rules/market/site-data.ts'
import type { CapacityRecord } from '../model/capacity-records.ts'
import type { HostContract, HostTranche } from '../model/host-records.ts'
import type { Self } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'

/** Applies until the first observation after a restart, so that only the config is checked. */
const unobserved: DataCapacity = { cacheBytesMax: Infinity, images: 'gpu', missingDatasets: [] }

/** Returns the abilities and the data that this host provides for jobs of `home`. */
export function dataResources(
  self: Self,
  { more, data }: Pick<CapacityRecord, 'more' | 'data'>,
  home: SiteName,
): Pick<SiteResources, 'abilities' | 'data'> {
  const abilities = [...(more?.abilities ?? []), ...dataAbilities(data)]
  if (!data) return { abilities }
  const restricted = (self.data?.datasets ?? [])
    .filter(({ homes }) => homes.length > 0 && !homes.includes(home))
    .map(({ name }) => name)
  const arch = self.attributes.find(({ name }) => name === 'arch')?.value
  return { abilities, data: { ...offeredData(self.data, data), arch, restricted } }
}

/** Returns the call's size if the job has data or the price depends on it. */
export function calledSize({ prices }: Self, call: Announcement): CalledSize | undefined {
  const { tasks, inputs_bytes: inputsBytes, data_bytes: dataBytes } = call
  const matters = dataBytes !== undefined || prices?.rows.some((row) => row.bytes_min !== undefined)
  return matters ? { tasks, inputsBytes, dataBytes: dataBytes ?? 0 } : undefined
}

/** Returns why this host declines the job that it has received for a tranche, if it does. */
export function whyDataDeclined(
  { self, view }: Turn,
  contract: HostContract,
  job: SignedJob,
  tranche: HostTranche,
): string | undefined {
  const needs = needsOf(
    { ...job.document, ...(tranche.asOwner && { as_owner: tranche.asOwner }) },
    contract.home === self.site,
  )
  const capacity = view.get('capacity', 'own') ?? { data: unobserved }
  const mismatch = needs && whyNoData(needs, dataResources(self, capacity, contract.home))
  if (mismatch !== undefined || contract.sid === '') return mismatch
  return whyLargerThanCalled(contract.called, job, tranche)
}

function whyLargerThanCalled(
  called: CalledSize | undefined,
  { document, tasks }: SignedJob,
  { inputs, restarts }: HostTranche,
): string | undefined {
  if (!called) return document.data && 'the call for bids did not announce the data of the job'
  if (called.tasks > rangesSize(tasks)) return 'the job has fewer tasks than its call for bids'
  // A checkpoint is created after the call.
  const local = restarts > 0 ? 0 : ownInputBytes(document, inputs?.bytes ?? document.inputs_bytes)
  const actual = local + sourceBytesFor(document.data, called.tasks)
  const announced = called.inputsBytes + called.dataBytes
  if (actual <= announced) return undefined
  return (
    `the job has ${formatBytes(actual)} of inputs, but its call for bids announced ` +
    formatBytes(announced)
  )
}

// Tells a client which of the site's paths may be sent with a job, and where a job with roots can run.

import { userInfo } from 'node:os'
import type { HomeAccess, SharePolicy } from '../../protocol/api/quotes.ts'
import type { SoftwarePolicy } from '../../protocol/api/site-software.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { ok } from '../../protocol/base/outcome.ts'
import { remainingPeers } from '../../protocol/machine/ledger/credit-limits.ts'
import {
  hasSoftware,
  mountableDatasets,
  softwareMissingAtHome,
} from '../../protocol/machine/model/site-platforms.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { datasetWord, type Software } from '../../protocol/rules/jobs/platform/job-platform.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { accountFor, mayExport } from '../../protocol/rules/jobs/users/account-map.ts'
import type { ClusterOffer } from '../../protocol/rules/market/offer.ts'
import { siblingSecondsMax } from '../../protocol/rules/market/sibling-time.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Services } from './services.ts'

interface Job extends Pick<JobDocument, 'sites' | 'place' | 'user' | 'project'> {
  readonly software?: Software | undefined
}

const hostsNamedMax = 4

export function sharePolicy(
  site: Pick<Services, 'self' | 'tables' | 'exportRules' | 'info' | 'mpiDefault' | 'probe'>,
  { sites, place, user, project = '', software }: Job,
  exported?: Omit<SoftwarePolicy, 'hosts'>,
): SharePolicy {
  const { self, tables } = site
  const isAllowed = (name: SiteName): boolean =>
    (sites.length === 0 || sites.includes(name)) &&
    place !== (name === self.site ? 'remote' : 'home')
  const homeAccess = homeAccessOf(site)
  const others = [...viewOf(tables).entries('offers')]
    .map(([, { offer }]) => offer)
    .filter((offer) => offer.site !== self.site && isAllowed(offer.site))
  const isHomeAllowed = isAllowed(self.site) && homeAccess !== 'none'
  const isOffered =
    (isHomeAllowed && homeAccess !== 'plain') ||
    others.some(({ abilities }) => abilities?.includes('roots')) ||
    // No offer has arrived yet, so the job will wait for one.
    (!isHomeAllowed && others.length === 0)
  const owner = { home: self.site, user, project }
  const mapped = self.accounts?.map.length
    ? accountFor(self.accounts, owner, () => ok(''))
    : undefined
  const account = mapped ? (mapped.ok ? mapped.value : '') : userInfo().username
  const { scheduler } = site.info()
  const reader = { self, view: viewOf(tables) }
  const missing = software && softwareMissingAtHome(reader, software)
  const other = missing && others.find((offer) => hasSoftware(reader, software, offer))
  const mayLeave = remainingPeers(reader.view, self.site).some(
    (name) => isAllowed(name) && mayExport(self.accounts, owner, name),
  )
  const allowed = others.filter((offer) => mayExport(self.accounts, owner, offer.site))
  const siblingLimits = allowed
    .map((offer) =>
      offer.copies === 1
        ? { site: offer.site, seconds: siblingSecondsMax(offer) }
        : { site: offer.site, seconds: offer.walltime_seconds_max, isUngated: true as const },
    )
    .filter(({ seconds }) => seconds > 0)
  const walltimeLimits = new Set([
    ...siblingLimits.map(({ seconds }) => seconds),
    ...Array.from(reader.view.entries('offers'), ([, { offer }]) => offer.walltime_seconds_max),
    ...(self.queues?.queues.map(({ walltimeSeconds }) => walltimeSeconds) ?? []),
  ])
  const mpiDefault = site.mpiDefault()
  const hosts = {
    all: allowed.length,
    modules: allowed.filter(({ data }) => data?.home_modules).length,
    system: allowed.filter(({ data }) => data?.home_system).length,
    stack: allowed.filter(({ platform }) => platform?.stack && platform.stack === exported?.stack)
      .length,
  }
  return {
    site: self.site,
    scheduler,
    account,
    homeAccess,
    isOffered,
    walltimeLimits: [...walltimeLimits],
    siblingLimits,
    facts: site.probe.facts(),
    ...(other && { softwareElsewhere: `${missing}, which ${other.site} has` }),
    ...(self.accounts?.inPlace && homeAccess !== 'none' && { inPlace: true }),
    ...(!mayLeave && { isAlone: true }),
    ...(mpiDefault !== undefined && { mpiDefault }),
    ...(exported && { software: { ...exported, hosts } }),
    ...site.exportRules(),
    datasets: mirroredDatasets(site, allowed),
  }
}

function mirroredDatasets(
  site: Pick<Services, 'self' | 'exportRules'>,
  offers: readonly ClusterOffer[],
) {
  return [...site.exportRules().datasets].flatMap(
    ([name, { path, version, homes, isMirrored }]) => {
      if (!isMirrored || (homes.length > 0 && !homes.includes(site.self.site))) return []
      const hosts = offers
        .filter((offer) => mountableDatasets(offer)?.includes(datasetWord({ name, version })))
        .map((offer) => offer.site)
      return { name, version, path, hosts: hosts.toSorted().slice(0, hostsNamedMax) }
    },
  )
}

function homeAccessOf({ tables, info }: Pick<Services, 'tables' | 'info'>): HomeAccess {
  const { seesSiteFiles, sandbox } = traitsOf(info().scheduler)
  if (!seesSiteFiles) return 'none'
  const data = get(tables, 'capacity', 'own')?.data
  if (data && !data.hasRoots) return 'plain'
  return sandbox === 'driver' ? 'sandbox' : 'view'
}

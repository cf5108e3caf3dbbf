// [ANNOUNCE-21] Lists the jobs that hosts of earlier versions cannot take, so that `health`, `status`
// and `why` can name the sites that must upgrade. It only explains: the offer's fields decide.

import { clip } from '../../base/clip.ts'
import type { Constraints } from '../jobs/constraints.ts'
import { checkOf } from '../jobs/data/lookups.ts'
import type { JobDocument } from '../jobs/job.ts'
import { needsOf, type Ability } from '../jobs/needs.ts'
import type { PlatformMismatch } from '../jobs/platform/site-platform.ts'
import { compareVersions } from '../jobs/platform/version-order.ts'
import { offerAttributes, type ClusterOffer } from './offer.ts'

/** A job as it would go to one host. */
export interface Placement {
  readonly job: JobDocument & Constraints
  readonly offer: ClusterOffer
  readonly mismatch?: PlatformMismatch | undefined
  /** The job waits in its home's scheduler, and leaves only as a sibling. */
  readonly isSibling?: boolean
}

interface HostFeature {
  /** The first version that has it. */
  readonly since: string
  /** Completes "the site must upgrade to". */
  readonly purpose: string
  isNeeded(placement: Placement): boolean
}

/** Why a site gets none of a job's tasks until its administrator acts. */
export interface HostGap {
  readonly reason: 'outdated' | 'no_record'
  /** For `outdated`. */
  readonly neededVersion?: string
  /** Follows the site's name. */
  readonly predicate: string
}

/** COMPAT Newest first. docs/admin/upgrade.md has the same list. */
const hostFeatures: readonly HostFeature[] = [
  { since: '0.6.0', purpose: 'record which files a task uses', isNeeded: lacksRecord },
  {
    since: '0.6.0',
    purpose: "provide the software, prolog settings or read-only data of the job's home",
    isNeeded({ job }) {
      const {
        software,
        stack,
        additions: needsAdditions,

        datasets,
      } = job.platform ?? {}
      return !!(software || stack || needsAdditions || datasets?.length)
    },
  },
  {
    since: '0.5.0',
    purpose: 'accept a job that also waits at its home',
    isNeeded: ({ isSibling }) => !!isSibling,
  },
  {
    since: '0.5.0',
    purpose: 'publish its CVMFS repositories',
    isNeeded: ({ mismatch }) =>
      mismatch?.kind === 'unpublished' && mismatch.cause?.code === 'cvmfs',
  },
  {
    since: '0.4.0',
    purpose: "mount files from outside a job's directory",
    isNeeded: needsAbility('roots'),
  },
  {
    since: '0.4.0',
    purpose: 'fetch image files',
    isNeeded: ({ job }) => job.data?.image?.unpullable === 'url',
  },
  {
    since: '0.4.0',
    purpose: 'publish its modules, system and CPU features',
    isNeeded: ({ mismatch }) => mismatch?.kind === 'unpublished',
  },
  {
    since: '0.3.0',
    purpose: 'run jobs with remote or per-task inputs, an image or --may-submit',
    isNeeded: needsAbility('data', 'image', 'children'),
  },
  { since: '0.3.0', purpose: 'rent out machines', isNeeded: ({ job }) => !!job.rental },
  {
    since: '0.2.0',
    purpose: 'run batch scripts in their directory, or jobs with GPUs, licenses or several nodes',
    isNeeded: needsAbility('seen_at', 'gpus', 'licences', 'nodes'),
  },
]

/** The oldest version that can take every job. */
export const hostVersionMin = hostFeatures[0]!.since

/** Returns undefined unless the site runs a version before `version`. */
export function versionBefore(offer: ClusterOffer, version: string): string | undefined {
  // COMPAT(0.1) Version 0.1.0 publishes neither its version nor any of these fields.
  const isFirst = !offer.prices && !offer.abilities && !offer.data && !offer.platform
  const stated = offerAttributes(offer)['gridnode_version'] ?? (isFirst ? '0.1.0' : undefined)
  const isOlder = typeof stated === 'string' && compareVersions(stated, version) < 0
  return isOlder ? clip(stated, 32) : undefined
}

/** [MISS-6] Returns whether the job needs a record that this other site cannot write. */
export function lacksRecord({ job, offer }: Placement): boolean {
  const check = checkOf(job)
  const records = offer.data?.full_lookups
  return !records && !!check?.required && !job.sites.includes(offer.site)
}

export function outdatedFor(placement: Placement): HostGap | undefined {
  for (const { since, purpose, isNeeded } of hostFeatures) {
    const version = versionBefore(placement.offer, since)
    if (version === undefined || !isNeeded(placement)) continue
    const predicate = `runs gridnode ${version}, and must upgrade to ${since} or later to ${purpose}`
    return { reason: 'outdated', neededVersion: since, predicate }
  }
  return undefined
}

export function hostGapOf(placement: Placement): HostGap | undefined {
  const predicate = 'needs no upgrade, but cannot record which files a task uses'
  return (
    outdatedFor(placement) ??
    (lacksRecord(placement) ? { reason: 'no_record', predicate } : undefined)
  )
}

/** Returns what the job's owner can do. */
export function gapAdvice({ reason }: Pick<HostGap, 'reason'>, sites: string): string {
  return reason === 'outdated'
    ? `ask the administrator of ${sites} to upgrade gridnode`
    : `ask the administrator of ${sites} to run 'gridnode health' and 'gridnode admin probe', which name the cause`
}

function needsAbility(...abilities: readonly Ability[]): HostFeature['isNeeded'] {
  return ({ job }) => !!needsOf(job)?.abilities.some((one) => abilities.includes(one))
}

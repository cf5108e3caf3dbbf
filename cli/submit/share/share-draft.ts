// Holds the state of a share while it is planned, and decides what happens to a path that cannot be
// sent: the job runs at its home, or the user is warned.

import { dirname } from 'node:path'
import type { HomeAccess, SharePolicy } from '../../../protocol/api/quotes.ts'
import { mayRunInPlace, type Handling } from '../../../protocol/handling/handling.ts'
import { isInside, type Roots } from '../../../protocol/rules/jobs/roots.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import type { Origin, Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import { failure } from '../../base/failure.ts'
import { isOwn, isWorldReadable, statusOf, type PassedLink } from '../local-paths.ts'
import type { FoundSoftware } from '../software/found-software.ts'
import type { ListedLayer } from './list-layer.ts'
import type { PathRules } from './path-rules.ts'
import {
  addPart,
  emptySelection,
  type Part,
  type Selection,
  type Selector,
} from './select-files.ts'
import { openSupply, type Supply } from './supply.ts'

export interface PlanRequest {
  readonly scan: Scan
  readonly software: FoundSoftware
  readonly rules: PathRules
  /** The real path of the directory that is sent: the job's own, or one above it. */
  readonly top: string
  /** Of `top`, a batch command sends everything, and `submit` only what the job names. */
  readonly sends: 'directory' | 'named' | 'named_files'
  /** The entries of `--share`, with real paths. */
  readonly listed: readonly { readonly path: string; readonly isReadOnly: boolean }[]
  /** [SUPPLY-1] What is known before the plan. Absent if the job can run only at its home. */
  readonly knownSupply?: Supply | undefined
  /** The work tree in which the job runs git. */
  readonly workTree?: string | undefined
  /** The real paths in variables such as SCRATCH, which are never sent whole. */
  readonly storage: ReadonlySet<string>
  readonly bytesMax: number
  readonly namedBytesMax?: number | undefined
  /** Absent if the daemon does not state it. */
  readonly spoolBytesMax?: number | undefined
  readonly isArray: boolean
  /** The job cannot have roots, so it sees one directory only. */
  readonly isConfined: boolean
  /** Outside its directory, the job gets only what `listed` contains. */
  readonly isListedOnly: boolean
  /** Paths that the job gets in another way. */
  readonly skipped: readonly string[]
  /** How a task at the home sees the site's files; `none` if the job must not stay there. */
  readonly homeAccess: HomeAccess
  readonly handling: Handling
  /** Its owner lets the job leave despite obstacles. */
  readonly isOverridden?: boolean
  /** Whether the user has listed the job's inputs, so that it needs no others. */
  readonly hasDeclaredInputs: boolean
  /** Whether a task at the home can read what the user can. A job account reads only public files. */
  readonly runsAsUser: boolean
  /** The site's `data.no_export` and `data.export_software`, with real paths. */
  readonly noExport: readonly string[]
  readonly exportedSoftware: readonly string[]
  /** [SOFT-1] The layers that the site's daemon provides. */
  readonly siteLayers?: readonly ListedLayer[]
  /** [ROOT-8] With real paths, the longest first. */
  readonly datasets?: readonly Dataset[]
  /** The paths in them that earlier jobs of the script have missed. */
  readonly missedPaths?: readonly string[]
}

export type Dataset = NonNullable<SharePolicy['datasets']>[number] & {
  readonly links: readonly PassedLink[]
}

type ObstacleKind = 'site_software' | 'too_large' | 'other'

/** A reason why the job cannot be expected to work at another site. */
export interface Obstacle {
  /** A clause such as "/apps/vasp is software of this site". */
  readonly text: string
  readonly advice?: string
  readonly cause?: StayCause
  /** The path that exceeds the size limit. */
  readonly largePath?: string
  readonly origin?: Origin | undefined
}

export interface Draft extends PlanRequest, Selector {
  readonly covered: Set<string>
  readonly named: Set<string>
  readonly parts: Part[]
  /** Directories and hidden paths of the home directory to which results return. */
  readonly writable: Set<string>
  /** Directories of copies that the user cannot write to. */
  readonly foreign: Set<string>
  readonly layers: ListedLayer[]
  readonly usableDatasets: Dataset[]
  readonly passedLinks: PassedLink[]
  readonly inPlace: Roots['in_place'][number][]
  /** Files that are shown as broken links, because only their names are needed. */
  readonly placeholders: string[]
  /** The job stays at its home because of these. */
  readonly obstacles: Obstacle[]
  /** These remain wherever the job runs. */
  readonly warnings: Obstacle[]
  /** Whether the job refers to the home directory, so that it must have the same path. */
  needsHome: boolean
}

export function openDraft(request: PlanRequest): Draft {
  const layers = request.isConfined ? [] : [...(request.siteLayers ?? [])]
  return {
    ...request,
    supply: request.knownSupply && openSupply(request.knownSupply, request.top),
    selection: emptySelection(),
    covered: new Set([...request.skipped, ...layers.map(({ path }) => path)]),
    named: new Set(),
    parts: [],
    writable: new Set([request.top]),
    foreign: new Set(),
    layers,
    usableDatasets: [],
    passedLinks: [],
    inPlace: [],
    placeholders: [],
    obstacles: [],
    warnings: [],
    needsHome: false,
  }
}

/** Returns what was added, or undefined if the part does not fit. */
export function add(draft: Draft, part: Part): Selection | undefined {
  const added = addPart(draft, part)
  if (added) draft.parts.push(part)
  return added
}

/** [SUPPLY-1] Returns the selected files that a host gets only if a task opens them. */
export function offeredFiles({ selection, supply }: Draft): Map<string, number> {
  const offered = new Map<string, number>()
  for (const [path, { size }] of supply?.hasRecord ? selection.files : [])
    if (!selection.stubs.has(path) && !supply!.isNamed(path)) offered.set(path, Number(size))
  return offered
}

export function offeredBytes(draft: Draft): number {
  return offeredFiles(draft)
    .values()
    .reduce((sum, size) => sum + size, 0)
}

export function isCovered({ covered }: Draft, path: string): boolean {
  return [...covered].some((one) => isInside(path, one))
}

export function isListed({ listed }: Draft, path: string): boolean {
  return listed.some((one) => isInside(path, one.path))
}

/** Returns whether the job cannot have a root at this path. */
export function lacksRoot(draft: Draft, path: string): boolean {
  return draft.isConfined || (draft.isListedOnly && !isListed(draft, path))
}

export function isUnder(path: string, directories: readonly string[]): boolean {
  return directories.some((one) => isInside(path, one))
}

/** Returns whether an obstacle would make the job run in the original directories. */
export function mayStayInPlace({ handling, isOverridden }: PlanRequest): boolean {
  return handling.atHome === 'in_place' && !isOverridden
}

/** [MISS-2] Returns whether the home notices a task that lacks a file, and has the originals for it. */
export function returnsOnMiss({ handling }: PlanRequest): boolean {
  return mayRunInPlace(handling) && handling.unchecked === undefined
}

/** Records a reason that concerns no particular path. */
export function keepAtHome(draft: Draft, obstacle: Obstacle): void {
  ;(draft.homeAccess === 'none' ? draft.warnings : draft.obstacles).push(obstacle)
}

/**
 * Records that the job needs a path that is not sent.
 *
 * @throws CommandFailure `share_too_large` if the path is too large and no site can read the original
 */
export function withhold(draft: Draft, path: string, kind: ObstacleKind, given: Obstacle): void {
  const dataset = draft.datasets?.find((one) => one.hosts.length === 0 && isInside(path, one.path))
  const lack = dataset
    ? `, and no other site offers the data set ${dataset.name} ${dataset.version}`
    : ''
  const obstacle = { cause: causeOf(path, kind), ...given, text: given.text + lack }
  const { homeAccess, isConfined, top } = draft
  const seesOriginal = isVisibleAtHome(draft, path, kind)
  if (!seesOriginal && kind === 'too_large') {
    throw failure('share_too_large', `${obstacle.text}; ${obstacle.advice}`)
  }
  if (!seesOriginal) return void draft.warnings.push(obstacle)
  draft.obstacles.push(obstacle)
  const status = statusOf(path)
  if (!status || homeAccess !== 'view' || isConfined || isInside(top, path)) return
  draft.inPlace.push({ path, kind: status.isDirectory() ? 'directory' : 'file' })
  draft.covered.add(path)
}

function causeOf(path: string, kind: ObstacleKind): StayCause {
  if (kind === 'too_large') return { code: kind }
  if (kind === 'other' || isOwn(statusOf(path))) return { code: 'unsent_file' }
  const subject = siteDirectoryOf(path)
  return subject ? { code: 'software_not_exported', subject } : { code: 'software_of_users' }
}

/**
 * [STAY-1] Returns the start of a path, such as `/apps/vasp`, without a name that a user may have chosen.
 * The administrator may export it, so it is never a directory such as `/proj`, which several owners share.
 */
export function siteDirectoryOf(path: string): string | undefined {
  const [top, start] = [2, 3].map((count) => path.split('/', count).join('/')) as [string, string]
  const status = statusOf(start)
  if (!status || !isWorldReadable(start)) return undefined
  if (Number(status.uid) === 0) return Number(status.mode) & 0o022 ? undefined : start
  return statusOf(top)?.uid === status.uid ? top : undefined
}

function isVisibleAtHome(draft: Draft, path: string, kind: ObstacleKind): boolean {
  const { homeAccess, isConfined, top, sends, runsAsUser } = draft
  if (homeAccess === 'none' || homeAccess === 'sandbox')
    return homeAccess === 'sandbox' && kind === 'site_software'
  // A job without roots has a copy of its directory over the original.
  if (isInside(path, top) && sends === 'directory' && (isConfined || homeAccess === 'plain'))
    return false
  return runsAsUser || kind === 'site_software' || !statusOf(path) || isWorldReadable(path)
}

/** Returns whether the job runs at its home with a copy of a path that may not leave the site. */
export function copiesAtHome(draft: Draft, path: string, obstacle: Obstacle): boolean {
  if (draft.homeAccess === 'none' || isVisibleAtHome(draft, path, 'other')) return false
  if (lacksRoot(draft, path) && !isInside(path, draft.top)) return false
  if (!add(draft, { path, extent: 'whole', isKeptAtHome: statusOf(path)?.isFile() ?? false }))
    return false
  draft.obstacles.push({ cause: { code: 'unsent_file' }, ...obstacle })
  draft.foreign.add(statusOf(path)?.isDirectory() ? path : dirname(path))
  return true
}

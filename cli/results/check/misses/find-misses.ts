// [MISS-3] Determines which of the lookups that a host has recorded would have had another result at
// the home, as it was when the task started. This runs in the user's own process.

import { constants } from 'node:os'
import { basename, dirname, resolve } from 'node:path'
import type { TaskLookups } from '../../../../protocol/api/batch.ts'
import { shellWord } from '../../../../protocol/base/shell-word.ts'
import {
  crossedPaths,
  type Lookup,
  isListing,
  numberedParts,
} from '../../../../protocol/rules/jobs/data/lookups.ts'
import { projectInTmp } from '../../../../protocol/rules/jobs/data/outside-writes.ts'
import { blockedText, spoiledTexts } from '../../../../protocol/rules/jobs/data/spoiled-runs.ts'
import { unloadedDirectory } from '../../../../protocol/rules/jobs/platform/home-software.ts'
import { isInside, systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import { signalOf } from '../../../../protocol/rules/jobs/task-reason.ts'
import { printable } from '../../../base/output.ts'
import { resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { localeDirectory } from '../../../submit/share/sent-locale.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { accessTimeLookups, accessTimePrograms, accessTimeSuffix } from './access-times.ts'
import { isHarmless } from './harmless-paths.ts'
import { listingKinds, openListings } from './listings.ts'
import { listensHere } from './local-listeners.ts'
import { missingLocale } from './missing-locale.ts'
import { usedOutdated } from './outdated-files.ts'
import { softwareMiss, type SoftwareMiss } from './sent-software.ts'
import { isCommandOfHost, isLackOfSystem, isSiteSoftware, nodeFiles } from './system-files.ts'
import { ageOf, isIgnored, viewOf, type SentJob, type TaskView } from './task-view.ts'
import {
  attributePrograms,
  mayHaveUserAttributes,
  userAttributePrefix,
  weightOf,
  weightOfAttribute,
  weightOfCrossing,
  weightOfPermission,
  weightOfWrite,
  type Weight,
} from './weights.ts'

export type { SentJob }

export interface Miss extends SoftwareMiss {
  /** False if it counts only because the task has failed. */
  readonly isCertain: boolean
  /** The path of the lookup, which may lead through links, or be the directory of `path`. */
  readonly named: string
  /** The task tried to read or run it. Otherwise it only tested for it, or listed its directory. */
  readonly isNeeded?: boolean
  /** The task tried to create it, or something in it. */
  readonly isWritten?: boolean
}

interface Check extends TaskView {
  readonly absentEntry: ReturnType<typeof openListings>
}

/** [HOST-12] [HOST-13] Only a run at the home would be better than one with these misses. */
export const homeOnlyKinds: readonly string[] = ['attribute', 'permitted']

/** [HOST-3] [HOST-19] The host is at fault, so the same task may succeed at another time or place. */
export const faultKinds: readonly string[] = ['exhausted', 'faulted']
/** [MISS-12] [HOST-19] [HOST-20] [CONNECT-1] These make a run invalid, whatever the files at the home are. */
export const eventKinds: readonly string[] = ['foreign', 'faulted', 'killed', 'blocked']

const missesMax = 8
/** The exit codes of a shell for a command that it cannot run. */
const notFoundCodes = [126, 127]
const temporaryDirectories = /^(\/var)?\/tmp(\/|$)/

/** Returns the first misses, the certain ones before the others. */
export function findMisses(lookups: TaskLookups, job: SentJob): Miss[] {
  const { exitCode } = lookups
  const view = viewOf(lookups, job)
  const changed = usedOutdated(view)
  if (changed) return [{ kind: 'read', path: changed, named: changed, isCertain: true }]
  const check = { ...view, absentEntry: openListings(view) }
  const counts = (weight: Weight): boolean =>
    weight === 'always' ||
    (weight === 'failed' && exitCode !== 0) ||
    (weight === 'not_found' && notFoundCodes.includes(exitCode))
  // The other lookups of such a run may result from the lack of space.
  if (view.pathsOf('exhausted').size > 0)
    return [{ kind: 'exhausted', path: '/', named: '/', isCertain: true }]
  const misses = new Map<string, Miss>()
  const locale = view.mayRunInPlace && missingLocale(view)
  if (locale) misses.set(locale, { kind: 'missing', path: locale, named: locale, isCertain: true })
  for (const lookup of [...view.entries, ...changedDirectories(view), ...accessTimeLookups(view)]) {
    const lack = softwareMiss(lookup, view)
    if (lack && lack !== 'none')
      misses.set(lack.path, { ...lack, named: lookup.path, isCertain: true })
    if (lack) continue
    const [path, weight] = judge(lookup, check) ?? ['', 'never']
    const kind = lookup.kind === 'denied' ? 'unwritable' : lookup.kind
    if (!counts(weight)) continue
    const isNeeded = kind === 'missing' && view.pathsOf('needed').has(resolve(lookup.path))
    const isCertain = weight === 'always'
    const miss: Miss = { kind, path, named: lookup.path, isCertain, ...(isNeeded && { isNeeded }) }
    const known = misses.get(path)
    if (!known?.isCertain || rankOf(miss) > rankOf(known)) misses.set(path, miss)
  }
  // A program that fails has usually looked for the file last.
  const found = [...misses.values()].toReversed()
  // A task that can no longer return drops these kinds, so they must not displace the others.
  const isHomeOnly = ({ kind }: Miss): boolean => homeOnlyKinds.includes(kind)
  const lastHomeOnly = found.find(isHomeOnly)
  const all = found.filter((one) => !isHomeOnly(one) || one === lastHomeOnly)
  const written = (['unwritable', 'created', 'written'] as const).flatMap((kind) => [
    ...view.pathsOf(kind),
  ])
  return all
    .toSorted((a, b) => rankOf(b) - rankOf(a))
    .slice(0, missesMax)
    .map((one) =>
      written.some((path) => isInside(path, one.path)) ? { ...one, isWritten: true } : one,
    )
}

function rankOf({ isCertain, isNeeded }: Miss): number {
  return isCertain ? (isNeeded ? 2 : 1) : 0
}

/** [HOST-13] Creating or removing an entry shows that its directory was writable. */
function changedDirectories({ pathsOf, seen, rules, mayRunInPlace }: TaskView): Lookup[] {
  if (!mayRunInPlace) return []
  const added = [...pathsOf('written'), ...pathsOf('created')].filter((path) => !seen.has(path))
  const changed = [...added, ...pathsOf('deleted')].filter((path) => !isHarmless(path, rules.home))
  return [...new Set(changed.map((path) => dirname(path)))]
    .filter((path) => seen.has(path) && statusOf(path)?.isDirectory())
    .map((path) => ({ kind: 'permitted', path }))
}

function judge({ kind, path }: Lookup, check: Check): readonly [string, Weight] | undefined {
  const { record, rules, seen, mayRunInPlace } = check
  if (kind === 'traced' || kind === 'illegal' || eventKinds.includes(kind)) return [path, 'always']
  // The nodes of a scheduler's own jobs do not have the sockets of this machine.
  if (kind === 'unanswered')
    return [
      path,
      mayRunInPlace && record.inPlace && listensHere(path.slice(1)) ? 'always' : 'never',
    ]
  if (kind === 'crossed') return [path, weightOfCrossing(path, check)]
  if (kind === 'attribute') {
    const listed = basename(path) === userAttributePrefix ? dirname(path) : undefined
    if (listed && !mayHaveUserAttributes(listed)) return undefined
    return [listed ?? path, weightOfAttribute(listed ?? path, check)]
  }
  if (kind === 'permitted') return [path, weightOfPermission(path, check)]
  const isListing = listingKinds.includes(kind)
  if (!isListing && !['missing', 'unwritable', 'denied'].includes(kind)) return undefined
  if (nodeFiles.test(path)) return undefined
  if (kind === 'missing' && (seen.has(path) || isCommandOfHost(path, check))) return undefined
  const { real, links } = resolveLinks(path)
  if (isLocalToNode(real, check)) return undefined
  if (
    kind === 'missing' &&
    (mayRunInPlace || record.snapshot?.programs?.includes(basename(path))) &&
    statusOf(real) &&
    !seen.has(real) &&
    isSiteSoftware(real, check)
  ) {
    const isLack =
      !isInside(real, localeDirectory) &&
      !isHarmless(real, rules.home) &&
      isLackOfSystem(path, check)
    return isLack ? [resolve(path), 'always'] : undefined
  }
  if (systemDirectories.test(real)) return undefined
  if (isListing) return check.absentEntry({ kind, path: real })
  if (kind !== 'missing') {
    // A copy has the modes of the home, or those that the task has set.
    const isCopy = seen.has(path) || (kind === 'denied' && isInside(real, record.root))
    if (isCopy && !isUnder(real, check.layers)) return undefined
    const isRefused = check.pathsOf('refused').has(resolve(path))
    return [real, weightOfWrite(real, check, { isRefused })]
  }
  if (!ageOf(real, check)) return undefined
  // The task has removed it, unless a link that leads to it was not sent.
  const unsent = seen.has(real) ? links.find((one) => !seen.has(one.path))?.path : real
  // A task that creates a directory would otherwise have resumed from its contents, if it has any.
  const isReplaced = check.pathsOf('created').has(real) && readableEntries(real, 1).length === 0
  if (unsent === undefined || isReplaced) return undefined
  return [unsent, weightOf(unsent, check)]
}

function isLocalToNode(path: string, { record, rules }: Check): boolean {
  if (path === '/' || nodeFiles.test(path)) return true
  if (!temporaryDirectories.test(path)) return false
  const projects = [record.root, rules.home].flatMap((one) => projectInTmp(`${one}/.`) ?? [])
  return !isUnder(path, [...projects, record.root, ...(record.directories ?? [])])
}

/** Returns a clause such as "needed ~/data/x.csv, which was not sent". */
export function missText(
  [first, ...others]: readonly Miss[],
  job: SentJob,
  { advises = true } = {},
): string {
  const { kind, path, isCertain } = first!
  const shown = (one: string): string => shownPath(one, job.rules.home)
  if (kind === 'traced') {
    const what = path === '/' ? 'a debugger or a leak checker' : `the program ${shown(path)}`
    return `used ${what}, which ${advises ? 'needs GRIDNODE_BATCH_CHECK=off' : 'cannot be recorded'}`
  }
  if (kind === 'exhausted') return spoiledTexts.space
  if (kind === 'unanswered')
    return `connected to ${printable(path.slice(1))}, which listens only here`
  if (eventKinds.includes(kind)) return eventText(first!, shown)
  if (kind === 'crossed') {
    const [source, target] = crossedPaths(path).map(shown)
    return `could not link or rename ${source} to ${target}, which is on another file system there`
  }
  if (kind === 'attribute' && path.endsWith(accessTimeSuffix)) {
    const source = dirname(path) === job.record.root ? 'its script' : shown(dirname(path))
    return `may have used access times in ${source}, and they do not travel`
  }
  if (kind === 'attribute' && accessTimePrograms.test(path) && !isInside(path, job.record.root))
    return `used access times with ${basename(path)}, and they do not travel`
  if (kind === 'attribute')
    return attributePrograms.test(path)
      ? `ran ${basename(path)}, which needs file attributes that do not travel`
      : `used the group, a special mode bit or an extended attribute of ${shown(path)}, which does not travel`
  if (kind === 'permitted') return `could write to ${shown(path)}, which you cannot write to here`
  if (kind === 'read') return `may have used ${shown(path)}, which changed while it was queued`
  if (kind === 'illegal')
    return `ran ${shown(path)}, which uses an instruction that the host's CPU lacks`
  if (isInside(path, unloadedDirectory))
    return `could not load the module ${printable(path.slice(unloadedDirectory.length + 1))}`
  if (isInside(path, localeDirectory)) {
    const advice = advises ? "; to run without it, start the script with 'export LC_ALL=C'" : ''
    return `used the locale ${printable(basename(path))}, which the host lacks${advice}`
  }
  if (systemDirectories.test(path)) return `needed ${shown(path)}, which the host lacks`
  if (kind === 'unwritable') {
    if (!isCertain) return `failed, and could not write ${shown(path)}`
    const isAtTop = job.record.covered?.some((one) => one === path || one === dirname(path))
    const shared = nameable(isAtTop && statusOf(path) ? path : dirname(path))
    const word = shownPath(shared, job.rules.home, shellWord)
    return `could not write ${shown(path)}; to allow that, add '#GRID --share ${word}'`
  }
  const more = others.length > 0 ? ', among others' : ''
  const what = listingKinds.includes(kind)
    ? `${isCertain ? '' : 'failed, and '}listed ${shown(dirname(path))}, of which ${shown(path)} was not sent${more}`
    : `${isCertain ? 'needed' : 'failed, and may have needed'} ${shown(path)}, which was not sent${more}`
  return advises ? what + adviceFor(first!, job) : what
}

/** Sites run Linux, and a user's own machine may not. */
function errorName(number: number): string {
  const known = process.platform === 'linux' ? Object.entries(constants.errno) : []
  return known.find(([, one]) => one === number)?.[0] ?? `error ${number}`
}

function eventText({ kind, path }: Miss, shown: (path: string) => string): string {
  if (kind === 'foreign')
    return `made the system call ${printable(path.slice(1))}, whose effect cannot be checked`
  if (kind === 'blocked') return blockedText(printable(path.slice(1)))
  const [number, rest] = numberedParts(path)
  if (kind === 'faulted')
    return `could not use ${shown(rest)} because of the host (${errorName(number)})`
  const signal = signalOf(128 + number) ?? `signal ${number}`
  return `lost its process ${printable(rest.slice(1))} to ${signal}, which it did not send`
}

/** Returns how to provide the path or to do without it, or ''. */
function adviceFor(miss: Miss, { record, rules }: SentJob): string {
  const { kind, path, named, isCertain, isWritten } = miss
  const move =
    isListing(kind) && dirname(path) !== rules.home ? 'move it out of that directory, or ' : ''
  const waiver = `; if the job does not need it, ${move}set GRIDNODE_BATCH_CHECK=off`
  if (isIgnored(path, { rules })) return `; .gridnodeignore excludes it${isCertain ? waiver : ''}`
  if (isUnder(path, record.snapshot?.software?.trees ?? []))
    return '; if a module provides it, load that in the job script'
  if (rules.privacyOf(path)) return isCertain ? `; it is private${waiver}` : ''
  const entry = nameable(named)
  const { real } = resolveLinks(entry)
  if (real === record.root || isInside(rules.home, real) || dirname(real) === '/') return ''
  // The links on the way are sent only if the entry leads through them.
  const shared = resolveLinks(resolve(entry)).real === real ? resolve(entry) : real
  if (nameable(shared) !== shared) return ''
  const word = shownPath(shared, rules.home, shellWord)
  // Of a writable directory, a job gets only the files that it names, unless it is above the job's.
  return statusOf(real)?.isDirectory() && !isInside(record.root, real) && !isWritten
    ? `; to send it read-only, add '#GRID --share ${word},readonly'`
    : `; to send it, add '#GRID --share ${word}'`
}

/** Neither a message nor a directive can contain a control character, so this names a directory above. */
function nameable(path: string): string {
  return printable(path) === path ? path : nameable(dirname(path))
}

function shownPath(path: string, home: string, quoted = (text: string) => text): string {
  if (path === home) return '~'
  return printable(isInside(path, home) ? `~${quoted(path.slice(home.length))}` : quoted(path))
}

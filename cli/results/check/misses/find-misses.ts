// [MISS-3] Determines which of the lookups that a host has recorded would have had another result at
// the home, as it was when the task started. This runs in the user's own process.

import { constants } from 'node:os'
import { basename, dirname, relative, resolve } from 'node:path'
import { isCredentialName } from '../../../../node/packing/private-files.ts'
import {
  withheldDigest,
  type TaskLookups,
  type TreeListing,
} from '../../../../protocol/api/batch.ts'
import { shellWord } from '../../../../protocol/base/shell-word.ts'
import {
  listingKinds,
  crossedPaths,
  type Lookup,
  numberedParts,
} from '../../../../protocol/rules/jobs/data/lookups.ts'
import { projectInTmp } from '../../../../protocol/rules/jobs/data/outside-writes.ts'
import { blockedText, spoiledTexts } from '../../../../protocol/rules/jobs/data/spoiled-runs.ts'
import { unloadedDirectory } from '../../../../protocol/rules/jobs/platform/home-software.ts'
import {
  refusedDirectory,
  submitCommands,
} from '../../../../protocol/rules/jobs/refused-commands.ts'
import {
  absolutePathOf,
  ancestorsOf,
  isInside,
  systemDirectories,
} from '../../../../protocol/rules/jobs/roots.ts'
import { signalOf } from '../../../../protocol/rules/jobs/task-reason.ts'
import { ownUmask } from '../../../base/file-modes.ts'
import { printable } from '../../../base/output.ts'
import { isOwn, resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import { isHarmless } from '../../../submit/share/harmless-paths.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { localeDirectory } from '../../../submit/share/sent-locale.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { openSupply, privacyTexts, repositoryAbove } from '../../../submit/share/supply.ts'
import { openListings, usedUnsent } from './listings.ts'
import { isSystemService, listensHere } from './local-listeners.ts'
import { missingLocale } from './missing-locale.ts'
import {
  attributedFile,
  crossesOnlyThere,
  isPermittedOnlyThere,
  isRefusedOnlyThere,
  strandedWrites,
} from './other-answers.ts'
import { softwareMiss, type SoftwareMiss } from './sent-software.ts'
import {
  isCommandOfHost,
  isLackOfSystem,
  isSiteSoftware,
  nodeFiles,
  refusalAt,
  replacedProgram,
  soughtEntry,
} from './system-files.ts'
import { isIgnored, viewOf, wasAvailable, type SentJob, type TaskView } from './task-view.ts'

export type { SentJob }

export interface Miss extends SoftwareMiss {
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

/** [HOST-3] [HOST-19] The host is at fault, so the same task may succeed at another time or place. */
export const faultKinds: readonly string[] = ['exhausted', 'faulted']
/** [MISS-12] [HOST-19] [HOST-20] [OUTSIDE-1] These make a run invalid, whatever the files at the home are. */
export const eventKinds: readonly string[] = ['foreign', 'faulted', 'killed', 'blocked']

const missesMax = 8
const temporaryDirectories = /^(\/var)?\/tmp(\/|$)/

/** Returns the first misses. Those that the task needed precede the others. */
export function findMisses(lookups: TaskLookups, job: SentJob): Miss[] {
  const view = viewOf(lookups, job)
  // The other lookups of such a run may result from the lack of space.
  if (view.pathsOf('exhausted').size > 0) return [{ kind: 'exhausted', path: '/', named: '/' }]
  const check = { ...view, absentEntry: openListings(view) }
  const misses = new Map<string, Miss>()
  const locale = missingLocale(view)
  for (const path of [...(locale ? [locale] : []), ...usedUnsent(view)])
    misses.set(path, { kind: 'missing', path, named: path })
  for (const path of strandedWrites(view))
    misses.set(path, { kind: 'unwritable', path, named: path })
  for (const path of [...view.pathsOf('missing')].flatMap((one) => refusalAt(one, view) ?? []))
    misses.set(path, { kind: 'missing', path, named: path, isNeeded: true })
  // A task that has created and removed a file would have met the one that is here.
  const removed = [...view.pathsOf('deleted')].map((path): Lookup => ({ kind: 'missing', path }))
  for (const lookup of [...view.entries, ...removed, ...changedDirectories(view)]) {
    const lack = softwareMiss(lookup, view)
    if (lack && lack !== 'none') misses.set(lack.path, { ...lack, named: lookup.path })
    const path = lack ? undefined : judge(lookup, check)
    if (path === undefined) continue
    const kind = lookup.kind === 'denied' ? 'unwritable' : lookup.kind
    const isNeeded =
      kind === 'withheld' ||
      (kind === 'missing' && view.pathsOf('needed').has(resolve(lookup.path)))
    if (!misses.has(path) || isNeeded)
      misses.set(path, { kind, path, named: lookup.path, ...(isNeeded && { isNeeded }) })
  }
  const written = (['unwritable', 'created', 'written'] as const).flatMap((kind) => [
    ...view.pathsOf(kind),
  ])
  // A program that fails has usually looked for the file last.
  return [...misses.values()]
    .toReversed()
    .toSorted((a, b) => Number(!a.isNeeded) - Number(!b.isNeeded))
    .slice(0, missesMax)
    .map((one) =>
      written.some((path) => isInside(path, one.path)) ? { ...one, isWritten: true } : one,
    )
}

/** [HOST-13] Creating or removing an entry shows that its directory was writable. */
function changedDirectories({ pathsOf, seen, rules }: TaskView): Lookup[] {
  const added = [...pathsOf('written'), ...pathsOf('created')].filter((path) => !seen.has(path))
  const changed = [...added, ...pathsOf('deleted')].filter((path) => !isHarmless(path, rules.home))
  return [...new Set(changed.map((path) => dirname(path)))]
    .filter((path) => seen.has(path) && statusOf(path)?.isDirectory())
    .map((path) => ({ kind: 'permitted', path }))
}

/** Returns the path for which the reference would have got another answer. */
function judge({ kind, path }: Lookup, check: Check): string | undefined {
  const { record, seen } = check
  const only = (counts: boolean): string | undefined => (counts ? path : undefined)
  if (kind === 'traced' || kind === 'illegal' || eventKinds.includes(kind)) return path
  if (kind === 'withheld') return resolveLinks(path).real
  if (kind === 'unanswered') {
    const wasForwarded = check.pathsOf('forwarded').has(path)
    const isOnItsNodes = !runsOnOtherNodes(record) || isSystemService(path)
    return only(!wasForwarded && isOnItsNodes && listensHere(path.slice(1)))
  }
  if (kind === 'crossed') return only(crossesOnlyThere(path, check))
  if (kind === 'permitted') return only(isPermittedOnlyThere(path, check))
  if (kind === 'attribute') return attributedFile(path, check)
  if (kind === 'resolved') return replacedProgram(...crossedPaths(path))
  const isListing = listingKinds.includes(kind)
  if (!isListing && !['missing', 'unwritable', 'denied'].includes(kind)) return undefined
  if (nodeFiles.test(path)) return undefined
  if (kind === 'missing') return absentPath(path, check)
  const { real } = resolveLinks(path)
  if (isLocalToNode(real, check) || systemDirectories.test(real)) return undefined
  if (isListing) return check.absentEntry({ kind, path: real })
  // A copy has the modes of the home, or those that the task has set.
  const isCopy = seen.has(path) || (kind === 'denied' && isInside(real, record.root))
  if (isCopy && !isUnder(real, check.layers)) return undefined
  return isRefusedOnlyThere(real, check) ? real : undefined
}

/** The reference is a job of this cluster's scheduler, whose nodes lack the other sockets of this machine. */
function runsOnOtherNodes({ snapshot, inPlace }: SentJob['record']): boolean {
  return snapshot?.hasHome === true && !inPlace
}

function absentPath(path: string, check: Check): string | undefined {
  const { record, rules, seen } = check
  if (seen.has(path) || isCommandOfHost(path, check)) return undefined
  // A link may have moved `~/.cache` to another file system.
  if (isHarmless(resolve(path), rules.home)) return undefined
  const { real, links } = resolveLinks(path)
  if (isLocalToNode(real, check)) return undefined
  if (!seen.has(real) && record.snapshot?.searched.includes(real)) return soughtEntry(real, check)
  if (statusOf(real) && !seen.has(real) && isSiteSoftware(real, check)) {
    const isLack =
      !isInside(real, localeDirectory) &&
      !isHarmless(real, rules.home) &&
      isLackOfSystem(path, check)
    return isLack ? resolve(path) : undefined
  }
  if (systemDirectories.test(real) || !wasAvailable(real, check)) return undefined
  // The task has removed it, unless a link that leads to it was not sent.
  const unsent = seen.has(real) ? links.find((one) => !seen.has(one.path))?.path : real
  // A task that creates a directory would otherwise have resumed from its contents, if it has any.
  const isReplaced = check.pathsOf('created').has(real) && readableEntries(real, 1).length === 0
  if (unsent === undefined || isReplaced || isHarmless(unsent, rules.home)) return undefined
  return isHomeOfJobAccount(unsent, check) ? undefined : unsent
}

/** zsh examines the directory of the host's account, and this site may have an account of that name. */
function isHomeOfJobAccount(path: string, { rules, pathsOf }: TaskView): boolean {
  const isOfOther = dirname(path) === dirname(rules.home) && !isOwn(statusOf(path))
  return isOfOther && [...pathsOf('opened')].some((one) => /\/bin\/zsh[^/]*$/.test(one))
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
  const { kind, path, named } = first!
  const shown = (one: string): string => shownPath(one, job.rules.home)
  if (kind === 'traced') {
    const what = path === '/' ? 'a debugger or a leak checker' : `the program ${shown(path)}`
    return `used ${what}, which cannot be recorded`
  }
  if (kind === 'exhausted') return spoiledTexts.space
  if (kind === 'unanswered')
    return `connected to ${printable(path.slice(1))}, which listens only here`
  if (eventKinds.includes(kind)) return eventText(first!, shown)
  if (kind === 'crossed') {
    const [source, target] = crossedPaths(path).map(shown)
    return `could not link or rename ${source} to ${target}, which is on another file system there`
  }
  if (kind === 'attribute')
    return `used the group, a special mode bit or an extended attribute of ${shown(path)}, which does not travel`
  if (kind === 'resolved')
    return `ran ${shown(crossedPaths(named)[0])}, which is ${printable(basename(path))} here, and another program at the host`
  if (kind === 'permitted') return `could write to ${shown(path)}, which you cannot write to here`
  if (kind === 'read') return `may have used ${shown(path)}, which changed while it was queued`
  if (kind === 'illegal')
    return `ran ${shown(path)}, which uses an instruction that the host's CPU lacks`
  if (isInside(path, unloadedDirectory))
    return `could not load the module ${printable(path.slice(unloadedDirectory.length + 1))}`
  if (isInside(path, refusedDirectory)) {
    const name = basename(path)
    const advice = advises && submitCommands.includes(name) ? '; submitting needs --may-submit' : ''
    return `made a request to ${printable(name)} that the host does not serve${advice}`
  }
  if (isInside(path, localeDirectory)) {
    const advice = advises ? '; to run without it, submit the job with LC_ALL=C' : ''
    return `used the locale ${printable(basename(path))}, which the host lacks${advice}`
  }
  if (systemDirectories.test(path)) return `needed ${shown(path)}, which the host lacks`
  if (kind === 'unwritable') {
    const isAtTop = job.record.covered?.some((one) => one === path || one === dirname(path))
    const shared = nameable(isAtTop && statusOf(path) ? path : dirname(path))
    const word = shownPath(shared, job.rules.home, shellWord)
    return `could not write ${shown(path)}; to allow that, add '#GRID --share ${word}'`
  }
  if (kind === 'withheld') return withheldText(path, job, advises)
  const more = others.length > 0 ? ', among others' : ''
  const what = listingKinds.includes(kind)
    ? `listed ${shown(dirname(path))}, of which ${shown(path)} was not sent${more}`
    : `needed ${shown(path)}, which was not sent${more}`
  return advises ? what + adviceFor(first!, job) : what
}

/** [SUPPLY-9] Describes the use of a private file. */
function withheldText(path: string, job: SentJob, advises: boolean): string {
  const { record, rules } = job
  const top = record.top ?? record.root
  const supply = { named: [], declared: [], expected: [], runsGit: false, hasRecord: true }
  const rule = openSupply({ ...supply, umask: record.umask ?? ownUmask() }, top)
  const tree = isInside(path, top) ? undefined : workTreeAbove(top, path)
  const privacy = rule.privacyOf(path) ?? (tree ? 'work_tree' : 'large')
  const what = `needed ${shownPath(path, rules.home)}, which was not sent because ${privacyTexts[privacy]}`
  const entry = repositoryAbove(path) ?? (privacy === 'work_tree' ? tree! : path)
  // A host must not be able to suggest that a user send a key.
  if (!advises || nameable(entry) !== entry || rules.privacyOf(path)) return what
  const word =
    repositoryAbove(path) && isInside(top, dirname(entry))
      ? printable(shellWord(relative(record.directory ?? top, entry) || '.'))
      : shownPath(entry, rules.home, shellWord)
  return `${what}; to send it, add '#GRID --share ${word}'`
}

function workTreeAbove(top: string, path: string): string | undefined {
  return ancestorsOf(top).findLast((one) => isInside(path, one) && statusOf(`${one}/.git`))
}

/** [SUPPLY-9] Returns whether a task with these inputs would get the file that was withheld from another. */
export function isSupplied({ kind, path }: Miss, root: string, { files }: TreeListing): boolean {
  return (
    kind === 'withheld' &&
    files.some(([name, digest]) => digest !== withheldDigest && absolutePathOf(root, name) === path)
  )
}

/** ETIMEDOUT on Linux. Either site, or the line between them, can cause it. */
export const timedOut = 110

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
  if (kind === 'faulted' && number === timedOut) return `waited too long for ${shown(rest)}`
  if (kind === 'faulted')
    return `could not use ${shown(rest)} because of the host (${errorName(number)})`
  const signal = signalOf(128 + number) ?? `signal ${number}`
  return `lost its process ${printable(rest.slice(1))} to ${signal}, which it did not send`
}

/** Returns how to provide the path, or why that is not possible, or ''. */
function adviceFor(miss: Miss, { record, rules }: SentJob): string {
  const { path, named, isWritten } = miss
  if (isIgnored(path, { rules })) return '; .gridnodeignore excludes it'
  // The decoded form of such a name names no file.
  if (path.includes('\ufffd') && !statusOf(path))
    return '; its name is not valid UTF-8, so rename it'
  if (isUnder(path, record.snapshot?.software?.trees ?? []))
    return '; if a module provides it, load that in the job script'
  const privacy = rules.privacyOf(path)
  // A host must not be able to suggest that a user send a key.
  const isShareable = statusOf(path)?.isFile() && nameable(path) === path && !isCredentialName(path)
  if (privacy === 'credential' && isShareable)
    return `; if it has no secret, add '#GRID --share ${shownPath(path, rules.home, shellWord)}'`
  if (privacy) return '; it is private'
  const repository = repositoryAbove(path)
  if (repository !== undefined && nameable(repository) === repository)
    return `; to send the history, add '#GRID --share ${shownPath(repository, rules.home, shellWord)}'`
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

// Decides how each path that a job uses reaches its tasks: as a copy in a writable root, as a
// read-only layer, or not at all, in which case the job stays at its home.
//
// Invariants: a file of another user is sent only if it is world-readable, is in a directory that
// the user can write to, or is below an entry of `--share`. The home directory and storage
// directories such as $SCRATCH are never sent whole.

import { dirname } from 'node:path'
import { readElf } from '../../../node/packing/elf.ts'
import { mayAccess } from '../../../node/system/access.ts'
import { isInside, isMountPoint, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import type { Origin, PathUse } from '../../../protocol/scripts/shell/scan-result.ts'
import { existingParent, isOwn, isWorldReadable, statusOf } from '../local-paths.ts'
import { isGitSettings } from '../secrets/git-settings.ts'
import { markNamedInputs, markSiblings } from '../share/named-inputs.ts'
import { openSiblings, usedPath, usedPaths, type UsedPath } from '../share/path-uses.ts'
import { addDatasetsAt, containsRoot, usableDatasets } from '../share/plan-datasets.ts'
import { credentialReason, isSentSetting } from '../share/private-paths.ts'
import { hasContent, type Part } from '../share/select-files.ts'
import {
  add,
  copiesAtHome,
  isCovered,
  isListed,
  isUnder,
  keepAtHome,
  lacksRoot,
  mayStayInPlace,
  returnsOnMiss,
  openDraft,
  withhold,
  type Draft,
  type PlanRequest,
} from '../share/share-draft.ts'
import { isHomeSetting } from '../share/share.ts'
import { withStepRecords } from '../share/step-records.ts'
import { privacyTexts } from '../share/supply.ts'
import { installationAbove } from '../software/installation-above.ts'
import { addFileLayer, isShared } from './file-layers.ts'
import {
  addDataLayer,
  addListedLayers,
  addSoftware,
  foreignObstacle,
  shareAdvice,
  tooLarge,
} from './plan-layers.ts'
import {
  declaredPaths,
  isBehindPrivate,
  isSelected,
  isWanted,
  lacksHistory,
  nameUsed,
} from './plan-supply.ts'

interface Planner {
  readonly draft: Draft
  /** The paths that remain to be decided. It grows as links and indexes are found. */
  readonly queue: UsedPath[]
  /** The directories that were added whole. */
  readonly whole: string[]
  readonly siblingsOf: (path: string) => readonly string[]
  /** A directory was too large to be sent whole. */
  isReduced: boolean
}

const sendingAdvice = 'to send it, add --share FILE'
const pathsMax = 50_000
/** These are local to each node of a cluster. */
const temporaryDirectories = /^(\/var)?\/tmp(\/|$)/
/** A user's environment needs these, and their licenses allow copies. */
const packageManagers = /\/(micromamba|uv|pixi)$/
/** The host provides `module` itself. */
const moduleSetup = /\/(init\/(ba|z|k|t?c)?sh|(lmod|modules?)\.c?sh)$/

/** @throws CommandFailure `share_too_large`, `no_input` */
export function planShare(request: PlanRequest): Draft {
  const rules = withStepRecords(request.rules, request.scan.recordsDirectory)
  const draft = openDraft({ ...request, rules })
  const { scan, software, top, sends, listed } = draft
  const queue = usedPaths(
    [
      ...scan.paths,
      ...software.paths.map((path) => ({
        path,
        use: 'read' as const,
        isGuess: false,
        file: '',
        line: 0,
      })),
    ],
    scan.writes,
  )
  const planner: Planner = { draft, queue, whole: [], siblingsOf: openSiblings(), isReduced: false }
  for (const { path, isReadOnly } of listed) {
    if (!isReadOnly)
      queue.push(usedPath(path, statusOf(path)?.isFile() ? 'read' : 'parent', 'named'))
    if (!isReadOnly && statusOf(path)?.isDirectory() && !draft.isConfined) draft.writable.add(path)
  }
  queue.push(...(software.settings ?? []).map((path) => usedPath(path, 'read', 'linked')))
  queue.push(...(draft.missedPaths ?? []).map((path) => usedPath(path, 'read', 'suggested')))
  queue.push(...declaredPaths(draft))
  draft.usableDatasets.push(...usableDatasets(draft, queue))
  for (const used of [...queue, ...listed]) addDatasetsAt(draft, { links: [], ...used })
  queue.push(...addSoftware(draft, queue), ...addListedLayers(draft))
  markNamedInputs(draft, queue, (path) => isStorage(draft, path))
  for (const used of queue) nameUsed(draft, used, (path) => isStorage(draft, path))
  // git compares all files of the work tree.
  if (draft.workTree) queue.push({ ...usedPath(draft.workTree, 'read', 'named'), isWorkTree: true })
  if (sends === 'directory') addWorkingDirectory(planner, top)
  const seen = new Set<string>()
  for (const used of queue) {
    const key = `${[...used.uses].join()} ${used.path} ${used.isIncidental} ${used.isWorkTree}`
    if (seen.size > pathsMax)
      keepAtHome(draft, {
        text: `the job uses more than ${pathsMax} paths`,
        cause: { code: 'unsent_file' },
      })
    if (seen.size > pathsMax) break
    if (!seen.has(key)) decide(planner, used)
    else draft.passedLinks.push(...used.links)
    seen.add(key)
  }
  for (const text of software.obstacles) keepAtHome(draft, { text, cause: { code: 'unsent_file' } })
  // The check finds missed files, but not the modules of a script that was read in part.
  if (scan.incomplete !== undefined && (!returnsOnMiss(draft) || scan.isTruncated)) {
    keepAtHome(draft, {
      text: `its files cannot all be determined (${scan.incomplete})`,
      cause: { code: 'unsent_file' },
    })
  }
  return draft
}

/** Returns the nearest directory above the job's and `path` that the user could send from. */
export function commonDirectory({ top, rules }: Draft, path: string): string | undefined {
  let above = top
  while (!isInside(path, above)) above = dirname(above)
  const isEligible =
    isMountPoint(above) &&
    above !== '/opt' &&
    !isInside(rules.home, above) &&
    isOwn(statusOf(above))
  return above === top || isEligible ? above : undefined
}

function decide(planner: Planner, used: UsedPath): void {
  const { draft } = planner
  const { path, uses, certainty, origin } = used
  const { rules, top } = draft
  addDatasetsAt(draft, used)
  nameUsed(draft, used, (one) => isStorage(draft, one))
  const byName = rules.privacyOf(path)
  // A start-up file is a script like any other, but no pattern or link selects it.
  const isStartup = byName === 'startup' && (certainty === 'named' || uses.has('run'))
  const privacy = isStartup ? undefined : byName
  const isLocal = systemDirectories.test(path) || isNodeLocal(draft, path)
  if (isLocal && certainty === 'linked') {
    draft.selection.omitted.push({ path, why: 'a link leads to it, but each node has its own' })
  }
  draft.passedLinks.push(
    ...used.links.filter((link) => !isLocal || isInside(link.path, rules.home)),
  )

  const names = [path, ...used.links.map((link) => link.path)]
  draft.needsHome ||=
    names.some((one) => isInside(one, rules.home)) &&
    (draft.scan.variables.has('HOME') || isSentSetting(rules, path) || isStartup)
  if (isLocal || isCovered(draft, path) || isBehindPrivate(draft, used)) return
  const status = statusOf(path)
  const isInput = certainty === 'named' && !uses.has('write') && !isOnly(used, 'parent')
  if (isInput && lacksHistory(draft, path)) {
    const text = `${path} is not sent, because ${privacyTexts.repository}`
    return withhold(draft, path, 'other', { text, advice: `add --share ${path}`, origin })
  }
  if (privacy || rules.isIgnored(path, status?.isDirectory())) {
    const why = privacy ? 'may contain credentials' : 'is excluded by .gridnodeignore'
    const isScript = privacy === 'credential' && uses.has('run')
    const obstacle = {
      text: `${path} ${why}, so it is not sent`,
      origin,
      ...(isScript && { advice: sendingAdvice }),
    }
    // The settings of a project are copied within the site. A user's keys are never copied.
    const isOfProject =
      privacy === 'credential' && status?.isFile() && /\/\.(env|Renviron)[^/]*$/.test(path)
    if (status && isInput) {
      if (!isOfProject || !copiesAtHome(draft, path, obstacle))
        withhold(draft, path, 'other', obstacle)
    } else if (status && privacy) draft.selection.omitted.push({ path, why: `it ${why}` })
    return
  }
  if (status?.isFile() && withholdsSecret(draft, used)) return
  if (isUnder(path, planner.whole) && isSelected(draft, path, status))
    return draft.supply && !status?.isDirectory() ? queueSiblings(planner, used) : undefined
  if (draft.supply?.hasRecord === false && (used.isIncidental || used.isWorkTree)) return
  if (status && !status.isFile() && !status.isDirectory()) {
    if (isInput)
      withhold(draft, path, 'other', { text: `${path} is a pipe, socket or device`, origin })
    return
  }
  const directory = status?.isDirectory() ? path : existingParent(path)
  const isUsers = isInside(path, top) || isOwn(status) || mayAccess(directory, 'write')
  if (!status && !isUsers) return queueSiblings(planner, used)
  if (lacksRoot(draft, path) && !isInside(path, top) && !isBesideJob(draft, directory)) {
    const obstacle = { text: `${path} is outside the job's directory, and is not sent`, origin }
    if (certainty !== 'linked') withhold(draft, path, 'other', obstacle)
    else draft.selection.omitted.push({ path, why: "it is outside the job's directory" })
    return
  }
  if (!isUsers) return used.isWorkTree ? undefined : addForeign(planner, used, directory)
  if (draft.sends !== 'directory' && isInside(path, top) && !isWanted(draft, used)) return
  if (draft.sends !== 'directory' && draft.isListedOnly && !isListed(draft, path)) {
    const text = `${path} is not sent, because of --no-share`
    if (status && isInput && path !== top)
      draft.warnings.push({ text, advice: 'add it with --in', origin })
    return
  }
  if (isStartup && (!status || addTo(planner, { path, extent: 'whole' })))
    return void draft.foreign.add(directory)
  if (status?.isDirectory()) addDirectory(planner, used)
  else if (status) addFile(planner, used)
  else if (isOnly(used, 'search') || isOnly(used, 'run')) return
  else queueSiblings(planner, used)
  addWritable(draft, used, directory)
}

/** A job that probably reads a file with a token, such as a module that it imports, stays at its home. */
function withholdsSecret(draft: Draft, used: UsedPath): boolean {
  const { path, uses, certainty, origin } = used
  const isCleaned = certainty === 'linked' && isGitSettings(draft.rules.home, path)
  if (isCleaned || hasContent(draft.selection, path)) return false
  using inspection = draft.rules.inspect(path)
  const secret = inspection.secretOf(path)
  if (!secret) return false
  const isRead = (uses.has('read') || uses.has('run')) && certainty !== 'linked'
  const text = `${path} may contain credentials, so it is not sent`
  const obstacle = { text, advice: sendingAdvice, origin }
  // The settings of a project are copied within the site. A user's keys are never copied.
  if (!isRead || (secret === 'private_key' && certainty !== 'named')) {
    draft.selection.omitted.push({ path, why: credentialReason })
  } else if (secret === 'private_key' || !copiesAtHome(draft, path, obstacle)) {
    withhold(draft, path, 'other', obstacle)
  }
  return true
}

function isOnly({ uses }: UsedPath, use: PathUse): boolean {
  return uses.size === 1 && uses.has(use)
}

function isNodeLocal(draft: Draft, path: string): boolean {
  if (!temporaryDirectories.test(path)) return false
  const { rules, top, sends } = draft
  if (isListed(draft, path) || isInside(path, top)) return false
  if (isInside(path, rules.home) && isMountPoint(rules.home)) return false
  return sends !== 'directory' || commonDirectory(draft, path) === undefined
}

function isBesideJob(draft: Draft, directory: string): boolean {
  const isSent = draft.sends === 'directory' && !draft.isListedOnly
  const above = isSent ? commonDirectory(draft, directory) : undefined
  // A task would see only the job's files in a directory that contains software.
  return (
    above !== undefined && !draft.software.installations.some(({ path }) => isInside(path, above))
  )
}

function addWritable(draft: Draft, { path, uses }: UsedPath, directory: string): void {
  if (!isMountPoint(directory)) return
  const { selection, rules } = draft
  if (
    !selection.directories.has(directory) &&
    (draft.sends !== 'named_files' || !isInside(directory, draft.top))
  ) {
    add(draft, { path: directory, extent: 'empty' })
  }
  if (!isHomeSetting(rules.home, path)) {
    if (!isInside(path, draft.top)) draft.writable.add(directory)
    return
  }
  // A host may write only the named path there, and not if the job runs it.
  const isProgram = uses.has('run') || uses.has('search') || !path.startsWith(`${rules.home}/.`)
  if (isProgram && !uses.has('write')) draft.foreign.add(directory)
  else draft.writable.add(path)
}

/** Returns whether a directory holds unrelated files, so that naming it does not select them. */
export function isStorage({ rules, top, storage }: Draft, path: string): boolean {
  const isAbove = [rules.home, dirname(top)].some((one) => isInside(one, path))
  return isAbove || dirname(path) === '/' || storage.has(path)
}

function addWorkingDirectory(planner: Planner, path: string): void {
  const { draft } = planner
  if (path === draft.rules.home) return void addTo(planner, { path, extent: 'empty' })
  if (addTo(planner, { path, extent: 'whole' })) return
  // Siblings are costly to find, and matter only for a directory that is too large.
  const marked = planner.queue.filter(
    (used) => isInside(used.path, path) && markSiblings(draft, used, inputSiblings(planner, used)),
  )
  if (marked.length === 0 || !addTo(planner, { path, extent: 'whole' })) addReduced(planner, path)
}

/** The job may compute the names of the files that are left out. */
function addReduced(planner: Planner, path: string, origin?: Origin): void {
  const { draft } = planner
  planner.isReduced = true
  const hasStubs = draft.supply?.hasRecord
  addTo(planner, { path, extent: 'small', ...(hasStubs && { stubs: 'large' }) })
  if (hasStubs || !mayStayInPlace(draft) || draft.hasDeclaredInputs) return
  const advice = 'to let the job run elsewhere, list its inputs with #GRID --in'
  keepAtHome(draft, {
    text: `${path} is too large to send whole`,
    advice,
    origin,
    cause: { code: 'too_large' },
  })
}

function addDirectory(planner: Planner, used: UsedPath): void {
  const { draft } = planner
  const { path, uses, certainty, origin } = used
  if (path === draft.top || isOnly(used, 'parent')) return
  const isRead = uses.has('read') || uses.has('run') || uses.has('search')
  if (used.isWorkTree && draft.supply && !isInside(path, draft.top)) {
    if (isInside(draft.rules.home, path) || draft.storage.has(path)) return
    const part = { path, stubs: 'work_tree' } as const
    if (!addTo(planner, { ...part, extent: 'whole' })) addTo(planner, { ...part, extent: 'small' })
    return
  }
  if (isStorage(draft, path)) {
    const isEntered =
      uses.has('enter') && !isInside(draft.rules.home, path) && dirname(path) !== '/'
    if (isEntered) addTo(planner, { path, extent: 'small' })
    const isInput = uses.has('read') && !uses.has('write') && !isEntered && certainty === 'named'
    if (isInput && !isInside(draft.rules.home, path) && !draft.storage.has(path)) {
      // A program that is given the directory above the job's may read anything in it.
      if (!addTo(planner, { path, extent: 'whole' })) addTo(planner, { path, extent: 'small' })
    } else if (isInput) {
      const why = 'the job gets only the files in it that it names; add others with --share'
      draft.selection.omitted.push({ path, why })
    }
    return
  }
  if (isOnly(used, 'write')) {
    // Existing files are sent only so that a rerun can replace them.
    if (!path.startsWith(`${draft.rules.home}/.`) && !draft.rules.isResult(path, true))
      addTo(planner, { path, extent: 'small' })
    return
  }
  const isResult = draft.rules.isResult(path, true)

  const isOptional = uses.has('write') || !isRead || certainty === 'linked'
  if (isResult && (isOptional || certainty !== 'named')) return
  const isDeclared = draft.scan.declaresInputs && planner.isReduced && certainty !== 'named'
  if (!isDeclared && addTo(planner, { path, extent: 'whole' })) return
  if (isOptional || (draft.scan.declaresInputs && certainty !== 'named')) {
    addReduced(planner, path, origin)
  } else withhold(draft, path, 'too_large', { ...tooLarge(draft, path), origin })
}

function addFile(planner: Planner, used: UsedPath): void {
  const { draft } = planner
  const { path, uses, certainty, origin } = used
  const { rules, scan, top } = draft
  const isResult = rules.isResult(path, false)
  if (hasContent(draft.selection, path)) return queueSiblings(planner, used)
  // A step lists its inputs, but its workflow may list a directory to find the names of its samples.
  if (scan.declaresInputs && certainty === 'matched' && (isResult || planner.isReduced)) {
    return void draft.placeholders.push(path)
  }
  if (certainty === 'linked' && planner.isReduced && !draft.supply?.named.has(path))
    return void draft.selection.withheld.push(path)
  queueSiblings(planner, used)
  const isOutside = !isInside(path, top)
  if (uses.has('run') && isOutside && !isStorage(draft, dirname(path))) {
    // A program finds its modules and data files beside itself.
    addTo(planner, { path: dirname(path), extent: 'small', isUnnamed: true })
  }
  if (isOutside && isShared(draft, used) && addFileLayer(planner, path)) return
  if (addTo(planner, { path, extent: 'whole' })) return
  if (isOnly(used, 'write') || certainty === 'linked') draft.selection.withheld.push(path)
  else withhold(draft, path, 'too_large', { ...tooLarge(draft, path), origin })
}

/** Adds a path that the user can only read. */
function addForeign(planner: Planner, used: UsedPath, directory: string): void {
  const { draft } = planner
  const { path, uses, certainty, origin } = used
  const isDirectory = directory === path
  const isNeeded = certainty !== 'linked'
  if (!mayAccess(path, 'read') || isOnly(used, 'parent') || (isDirectory && isStorage(draft, path)))
    return
  if (moduleSetup.test(path) && !exitsOnError(draft)) return
  const mayLeave = isListed(draft, path) || isUnder(path, draft.exportedSoftware)
  const isProgram = uses.has('search') || (!isDirectory && isInstalledProgram(draft, path))
  if (!mayLeave && (isProgram || moduleSetup.test(path) || installationAbove(path) !== undefined)) {
    const obstacle = { text: `${path} is software of this site`, advice: shareAdvice, origin }
    if (isNeeded) withhold(draft, path, 'site_software', obstacle)
    return
  }
  const isRestricted = !mayLeave && !isWorldReadable(path)
  const isLocal = isRestricted || isUnder(path, draft.noExport)
  const mayBeLayer = !isLocal && !containsRoot(draft, path)
  if (!isDirectory) queueSiblings(planner, used)
  if (mayBeLayer && !isDirectory && addFileLayer(planner, path)) return
  const outcome = mayBeLayer && isDirectory ? addDataLayer(draft, path, planner.queue) : undefined
  if (outcome === 'added') return
  if (!isNeeded && (isDirectory || isLocal)) {
    return void draft.selection.omitted.push({
      path,
      why: 'a link leads to it, but it is too large or restricted',
    })
  }
  if (isRestricted || (outcome && !mayLeave)) {
    const obstacle = { ...foreignObstacle(draft, path, outcome), origin }
    return copiesAtHome(draft, path, obstacle)
      ? undefined
      : withhold(draft, path, 'other', obstacle)
  }
  if (isMountPoint(directory) && addTo(planner, { path, extent: 'whole' }))
    draft.foreign.add(directory)
  else withhold(draft, path, 'too_large', { ...tooLarge(draft, path), origin })
}

/** A colleague's script is not a binary, and is neither in a `bin` directory nor found through PATH. */
function isInstalledProgram({ software }: Draft, path: string): boolean {
  if (packageManagers.test(path)) return false
  if (software.sitePrograms?.includes(path)) return true
  return /\/s?bin\/[^/]+$/.test(path) || readElf(path) !== undefined
}

function exitsOnError({ scan }: Draft): boolean {
  return scan.commands.some(({ words }) => words[0] === 'set' && /^-\w*e/.test(words[1] ?? ''))
}

function queueSiblings(planner: Planner, used: UsedPath): void {
  const siblings = inputSiblings(planner, used)
  markSiblings(planner.draft, used, siblings)
  planner.queue.push(...siblings)
}

function inputSiblings({ draft, siblingsOf }: Planner, used: UsedPath): UsedPath[] {
  const { path, uses, certainty, origin } = used
  const isInput = uses.has('read') && !uses.has('write') && certainty !== 'linked'
  if (!isInput || (draft.sends === 'named_files' && isInside(path, draft.top))) return []
  const weaker = certainty === 'named' ? 'suggested' : certainty
  // The index of a linked file is beside the link, or beside its destination.
  const links = used.links.filter(({ target }) => target === path).map((link) => link.path)
  return [...new Set([path, ...links])]
    .flatMap((one) => siblingsOf(one))
    .map((sibling) => ({ ...usedPath(sibling, 'read', weaker, origin), beside: path }))
}

/** Adds a part, and queues what its links lead to. Returns false if it does not fit. */
function addTo({ draft, queue, whole }: Planner, given: Part): boolean {
  const { supply, scan } = draft
  const { recordsDirectory } = scan
  // Nothing would notice that a job without a record lacks a file, so it is offered none.
  const isOffered = supply?.hasRecord === false && !supply.isNamed(given.path)
  const part = isOffered ? ({ ...given, extent: 'empty' } as const) : given
  const added = add(draft, recordsDirectory ? { ...part, recordsDirectory } : part)
  if (!added || part.stubs === 'work_tree') return !!added
  if (part.extent === 'whole' && !added.files.has(part.path)) whole.push(part.path)
  for (const [path, { place }] of added.links) {
    const isIncidental = supply && !supply.isNamed(path)
    if (place === 'outside')
      queue.push({ ...usedPath(path, 'read', 'linked'), ...(isIncidental && { isIncidental }) })
  }
  return true
}

// Describes what is sent with a job: in one line at submission, and as a list for `explain`.

import { basename, dirname, relative } from 'node:path'
import { formatBytes } from '../../../protocol/base/units.ts'
import { ancestorsOf, isInside } from '../../../protocol/rules/jobs/roots.ts'
import { stepImageWarnings, submissionWarnings } from '../../../protocol/scripts/script-warnings.ts'
import type { Origin } from '../../../protocol/scripts/shell/scan-result.ts'
import { credentialReason, credentialsNamedMax, isSentSetting } from '../share/private-paths.ts'
import { hasContent, type OmittedPath } from '../share/select-files.ts'
import { isUnder, offeredFiles, type Draft, type Obstacle } from '../share/share-draft.ts'
import { privacyTexts, repositoryAbove } from '../share/supply.ts'
import type { JobShare } from './job-share.ts'

/** A path that a job's tasks see. */
interface SharedPath {
  readonly path: string
  /** `writable`: a copy whose changes return. `in place`: the original, which is not sent. */
  readonly access: 'writable' | 'read-only' | 'in place'
  /** Such as `conda environment`; '' for data. */
  readonly kind: string
  readonly files: number
  readonly bytes: number
  /** [SUPPLY-1] The part of `bytes` that a host gets only if a task opens it. */
  readonly bytesOnUse?: number
}

const pathsNamedMax = 4
const linesMax = 10
const mentionedBytesMin = 2 ** 20

/** Returns the paths by size. That of a batch command's directory comes first. */
export function sharedPaths({ draft, share, layers }: JobShare): SharedPath[] {
  const { top, selection, sends } = draft
  const parts = share.parts.filter(({ extent }) => extent !== 'empty').map(({ path }) => path)
  const own = sends === 'directory' ? [top] : []
  const totals = new Map(
    [...own, ...parts].map((path) => [path, { files: 0, bytes: 0, bytesOnUse: 0 }]),
  )
  const offered = offeredFiles(draft)
  for (const [path, { size }] of selection.files) {
    if (selection.stubs.has(path)) continue
    const owner = isUnder(path, own)
      ? top
      : [...ancestorsOf(path), path].find((one) => totals.has(one))
    const total = totals.get(owner ?? '')
    if (!total) continue
    total.files++
    total.bytes += Number(size)
    total.bytesOnUse += offered.get(path) ?? 0
  }
  const writable = share.writable ?? []
  const copies = [...totals]
    .filter(([path, { files }]) => files > 0 || own.includes(path))
    .map(([path, total]): SharedPath => ({
      path,
      access: isUnder(path, writable) ? 'writable' : 'read-only',
      kind: '',
      ...total,
    }))
  const shared = layers
    .filter(({ dataset }) => !dataset)
    .map(({ path, label, names, sizeBytes }): SharedPath => ({
      path,
      access: 'read-only',
      kind: label,
      files: names.length,
      bytes: sizeBytes,
    }))
  const unsent = (access: SharedPath['access']) => (path: string) => ({
    path,
    access,
    kind: '',
    files: 0,
    bytes: 0,
  })
  return [
    ...copies.slice(0, own.length),
    ...[...copies.slice(own.length), ...shared].toSorted((a, b) => b.bytes - a.bytes),
    ...resultDirectories(draft)
      .filter((path) => !totals.get(path)?.files)
      .map(unsent('writable')),
    ...draft.inPlace.map(({ path }) => path).map(unsent('in place')),
  ]
}

/** [ROOT-8] Returns the paths that tasks get from their host. */
export function datasetPaths({ layers }: JobShare): OmittedPath[] {
  return layers.flatMap(({ path, label, dataset }) =>
    dataset ? { path, why: `the job reads the ${label}` } : [],
  )
}

/** Returns the lines for standard error, without the program's name. */
export function shareLines(planned: JobShare): string[] {
  const { draft, isHomeChosen } = planned
  const { obstacles } = draft
  const [first] = isHomeChosen ? [] : obstacles
  const more =
    obstacles.length > 1 ? ` (and ${obstacles.length - 1} more; see 'gridnode quote')` : ''
  return [
    ...summaryLine(planned),
    ...(first ? [] : limited(datasetPaths(planned).map(omissionText))),
    ...(first ? [`the job runs at this site: ${obstacleText(draft, first)}${more}`] : []),
    ...omissionLines(planned),
    ...limited(warningsOf(planned).map((one) => `warning: ${obstacleText(draft, one)}`)),
  ]
}

export function warningsOf({ draft: { scan, warnings }, options }: JobShare): Obstacle[] {
  const fromScripts = [
    ...(options.maySubmit ? [] : submissionWarnings(scan)),
    ...(options.place === 'home' ? [] : stepImageWarnings(scan)),
  ].map(({ text, ...origin }): Obstacle => ({ text, origin }))
  return [...warnings, ...fromScripts]
}

/** Describes the commands that work for a job in place, and that another site would reject. */
export function homeOnlyCommands({ draft: { scan }, options }: JobShare): Obstacle[] {
  return [
    ...(options.maySubmit ? [] : submissionWarnings(scan)).map((one) => ({
      ...one,
      text: 'the script submits jobs, which needs --may-submit at another site',
    })),
    ...stepImageWarnings(scan),
  ].map(({ text, ...origin }) => ({ text, origin }))
}

/** Returns a line for each file that a task may expect and does not get. */
export function omissionLines({ draft, share, layers }: JobShare): string[] {
  const { withheld, files } = draft.selection
  const omitted = draft.selection.omitted.filter(
    ({ path }) => !files.has(path) && !share.covered?.includes(path),
  )
  // Environments contain test keys and sockets that no job misses. `explain` lists those.
  omitted.push(...layers.flatMap((one) => (one.isSoftware ? [] : one.withheld)))
  const unsent = withheld.filter(
    (path) => !hasContent(draft.selection, path) && !share.covered?.includes(path),
  )
  const named = listed([...new Set(unsent)].map((path) => shown(draft, path)))
  return [
    ...(unsent.length > 0
      ? [`too large to send, except for the files that the job names: ${named}`]
      : []),
    ...limited(omitted.filter(({ why }) => why !== credentialReason).map(omissionText)),
    ...credentialLines(omitted),
  ]
}

/** [SUPPLY-1] Returns the paths of which a host gets only the names. A repository stands for its files. */
export function privatePaths({ selection, supply, workTree }: Draft): OmittedPath[] {
  const paths = new Map<string, string>()
  for (const path of selection.directories)
    if (supply?.privacyOf(path) === 'restricted') paths.set(path, privacyTexts.restricted)
  for (const [path, privacy] of selection.stubs) {
    if (privacy === 'restricted') paths.set(path, privacyTexts[privacy])
    else if (privacy === 'work_tree') paths.set(workTree!, privacyTexts[privacy])
    else if (privacy === 'repository')
      paths.set(supply!.runsGit ? dirname(path) : repositoryAbove(path)!, privacyTexts[privacy])
  }
  return Array.from(paths, ([path, why]) => ({ path, why }))
}

export function credentialLines(omitted: readonly OmittedPath[]): string[] {
  const lines = omitted.filter(({ why }) => why === credentialReason).map(omissionText)
  if (lines.length === 0) return []
  return [
    ...limited(lines.toSorted(), credentialsNamedMax),
    'to send such a file, name it with #GRID --share or in GRIDNODE_SHARE',
  ]
}

function omissionText({ path, why }: OmittedPath): string {
  return `${path} is not sent: ${why}`
}

/** States the size limit only for the first path that exceeds it. */
export function obstacleLines(draft: Draft): string[] {
  const further = new Set(draft.obstacles.filter(({ largePath }) => largePath).slice(1))
  const paths = [...further].map(({ largePath }) => shown(draft, largePath!))
  return [
    ...draft.obstacles.filter((one) => !further.has(one)).map((one) => obstacleText(draft, one)),
    ...(paths.length > 0 ? [`also beyond that limit: ${listed(paths)}`] : []),
  ]
}

export function obstacleText({ top }: Draft, { text, advice, origin }: Obstacle): string {
  return `${originText(top, origin)}${text}${advice ? `; ${advice}` : ''}`
}

function originText(top: string, origin: Origin | undefined): string {
  if (!origin?.line) return ''
  const { file, line } = origin
  const name = isInside(file, top) ? relative(top, file) : basename(file)
  return `${name && `${name}, `}line ${line}: `
}

function resultDirectories({ writable, top }: Draft): string[] {
  return [...writable].filter((path) => !isInside(path, top))
}

/**
 * A batch job that gets only its own directory needs no line. The sizes are those that a task sees:
 * what is transferred depends on what the site and the host already have.
 */
function summaryLine(planned: JobShare): string[] {
  const { draft } = planned
  const sent = sharedPaths(planned).filter(({ files }) => files > 0)
  const results = resultDirectories(draft).filter((path) => !isSentSetting(draft.rules, path))
  const ofSite = planned.layers.flatMap(({ site }) => site ?? [])
  if (results.length + ofSite.length === 0 && sent.every(({ path }) => path === draft.top))
    return []
  const names = sent.map(({ path, kind, bytes }) =>
    path === draft.top
      ? "the job's directory"
      : `${kind && `${kind} `}${shown(draft, path)} (${formatBytes(bytes)})`,
  )
  const siteBytes = ofSite.reduce((sum, one) => sum + one.sizeBytes, 0)
  const kinds = new Set(ofSite.map(({ content }) => (content === 'system' ? content : 'modules')))
  if (kinds.size > 0)
    names.splice(
      pathsNamedMax - 1,
      0,
      `this site's ${[...kinds].join(' and ')} (${formatBytes(siteBytes)})`,
    )
  const bytes = sent.reduce((sum, one) => sum + one.bytes, siteBytes)
  const onUse = sent.reduce((sum, { bytesOnUse = 0 }) => sum + bytesOnUse, 0)
  const parts = [
    ...(names.length > 0
      ? [
          `${draft.obstacles.length > 0 ? 'using' : 'sharing'} ${formatBytes(bytes)}: ${listed(names)}`,
        ]
      : []),
    ...(onUse >= mentionedBytesMin ? [`${formatBytes(onUse)} of that only on use`] : []),
    ...(results.length > 0
      ? [`results also return to ${listed(results.map((path) => shown(draft, path)))}`]
      : []),
  ]
  return [parts.join('; ')]
}

function shown({ rules, top }: Draft, path: string): string {
  if (path !== top && isInside(path, top)) return relative(top, path)
  return isInside(path, rules.home) ? `~${path.slice(rules.home.length)}` : path
}

function listed(names: readonly string[]): string {
  const more = names.length - pathsNamedMax
  return `${names.slice(0, pathsNamedMax).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

function limited(lines: readonly string[], countMax = linesMax): string[] {
  const distinct = [...new Set(lines)]
  const more = distinct.length - countMax
  return more > 0 ? [...distinct.slice(0, countMax), `and ${more} more`] : distinct
}

// Lists the content of a layer, a file or directory that tasks share read-only. The archive has
// exactly the listed entries, and the hash of the listing decides whether it must be packed again.

import { lstatSync, readlinkSync, type BigIntStats } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import {
  bytecodeCache,
  changedEpochMsOf,
  entryVersion,
} from '../../../node/packing/file-version.ts'
import { activationFiles, mayBeLogin } from '../../../node/packing/private-files.ts'
import { mayAccess } from '../../../node/system/access.ts'
import type { SiteLayer } from '../../../protocol/api/site-software.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { ancestorsOf, isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { isOwn } from '../local-paths.ts'
import { toilVariables } from '../secrets/worker-files.ts'
import type { PathRules } from './path-rules.ts'
import { credentialReason } from './private-paths.ts'
import { readableEntries, type OmittedPath } from './select-files.ts'
import { repositoryAbove } from './supply.ts'

export interface LayerRequest {
  /** The real path. */
  readonly path: string
  /** A noun for messages, such as `conda environment`. */
  readonly label: string
  readonly isSoftware: boolean
  /** Absolute paths of directories whose contents are not sent. */
  readonly omitted: readonly string[]
  /** Other layers inside those directories, which need mount points. */
  readonly nested: readonly string[]
  readonly bytesMax: number
}

export interface ListedLayer extends Pick<LayerRequest, 'path' | 'label' | 'isSoftware'> {
  readonly kind: 'directory' | 'file'
  /** Relative to the layer's parent directory, parents first. */
  readonly names: readonly string[]
  /** The state of each of `names`. */
  readonly entries: readonly EntryState[]
  /** The hash of the names, modes and file versions, except those of cached bytecode. */
  readonly key: string
  /** The size of the files, and the disk space that they need. */
  readonly sizeBytes: number
  readonly diskBytes: number
  readonly changedEpochMs: number
  /** Absolute paths of the files that may be programs or libraries. */
  readonly binaries: readonly string[]
  /** The destinations of links that leave the layer. */
  readonly linked: readonly string[]
  readonly withheld: readonly OmittedPath[]
  /** Files with credentials that are in the layer, because its activation needs them. */
  readonly exposed: readonly string[]
  /** Whether it has files of other users that are not world-readable. */
  readonly isRestricted: boolean
  /** Whether all entries belong to the user. */
  readonly isOwned?: boolean
  /** Set if the daemon lists and packs it. The lists above are then empty. */
  readonly site?: SiteLayer
  /** [ROOT-8] The `datasetWord` if hosts have it. The lists are empty too. */
  readonly dataset?: string
  /** [ROOT-7] The layer has further files, which are not packed. */
  readonly isRest?: boolean
}

export interface EntryState {
  /** Identifies the entry's mode and content, provided that it `isQuiet`. */
  readonly version: string
  /** Both are 0 unless the entry is a regular file. */
  readonly sizeBytes: number
  readonly changedEpochMs: number
}

export const unlistedLayer: Omit<ListedLayer, 'path' | 'label' | 'key'> = {
  kind: 'directory',
  isSoftware: false,
  names: [],
  entries: [],
  sizeBytes: 0,
  diskBytes: 0,
  changedEpochMs: 0,
  binaries: [],
  linked: [],
  withheld: [],
  exposed: [],
  isRestricted: false,
}

const entriesMax = 1_000_000
const blockBytes = 4_096

/** Returns undefined if the layer exceeds its limits, or does not exist. */
export function listLayer(request: LayerRequest, rules: PathRules): ListedLayer | undefined {
  const { path: top, label, isSoftware, omitted, nested, bytesMax } = request
  const start = top.length - basename(top).length
  const [names, binaries, linked, lines]: [string[], string[], string[], string[]] = [
    [],
    [],
    [],
    [top],
  ]
  const withheld: OmittedPath[] = []
  const exposed: string[] = []
  const states: EntryState[] = []
  using inspection = rules.inspect(top)
  let [sizeBytes, changedEpochMs, isRestricted, isOwned] = [0, 0, false, true]
  const mountPoints = new Set(nested.flatMap((one) => [...ancestorsOf(one), one]))
  // All environments of a conda base get mount points, so that its archive is the same for each.
  mountPoints.add(`${top}/envs`)
  const add = (path: string, status: BigIntStats): void => {
    const content = status.isSymbolicLink() ? readlinkSync(path) : ''
    names.push(path.slice(start))
    isOwned &&= isOwn(status)
    const version = entryVersion(status, content)
    states.push({
      version,
      sizeBytes: status.isFile() ? Number(status.size) : 0,
      changedEpochMs: status.isFile() ? changedEpochMsOf(status) : 0,
    })
    const isKeyed = !isSoftware || !bytecodeCache.test(path)
    if (isKeyed) lines.push(`${path}\0${version}`)
    if (content !== '') {
      const target = resolve(dirname(path), content)
      if (!isInside(target, top) && !systemDirectories.test(target)) linked.push(target)
    }
    if (!status.isFile()) return
    sizeBytes += Number(status.size)
    if (isKeyed) changedEpochMs = Math.max(changedEpochMs, changedEpochMsOf(status))
    if (isSoftware && (status.mode & 0o100n || /\.so(\.|$)/.test(path))) binaries.push(path)
  }
  const visit = (path: string, isOmitted: boolean): void => {
    const status = lstatSync(path, { bigint: true, throwIfNoEntry: false })
    const withhold = (why: string): void => void withheld.push({ path, why })
    if (!status)
      return path.includes('\ufffd') ? withhold('its name is not valid UTF-8') : undefined
    // An environment is unusable without the files that a project's patterns happen to match.
    if (!isSoftware && path !== top && rules.isIgnored(path, status.isDirectory())) return
    // A layer cannot have the cleaned copy that a worker of Toil gets.
    if (rules.privacyOf(path) || path.endsWith(toilVariables)) return withhold(credentialReason)
    if (isSoftware && activationFiles.test(path)) {
      if (inspection.secretOf(path, status)) exposed.push(path)
    } else if (
      (!isSoftware || mayBeLogin(path.slice(start - 1))) &&
      inspection.secretOf(path, status)
    ) {
      return withhold(credentialReason)
    }
    if (!status.isFile() && !status.isDirectory() && !status.isSymbolicLink()) {
      return withhold('it is neither a file nor a directory')
    }
    if (!status.isSymbolicLink() && !(status.mode & 0o004n)) {
      if (!mayAccess(path, 'read')) return withhold('you cannot read it')
      isRestricted ||= !isOwn(status)
    }
    add(path, status)
    // [SUPPLY-1] A package that is installed from its sources has their history.
    const isHistory = path !== top && repositoryAbove(path) === path && !rules.isDeclared(path)
    const isEmpty = isOmitted || isHistory || omitted.includes(path)
    if (!status.isDirectory() || nested.includes(path) || (isEmpty && !mountPoints.has(path)))
      return
    const entries = readableEntries(path, entriesMax).filter((one) => !isEmpty || one.isDirectory())
    for (const name of entries.map((one) => one.name).toSorted(compareBytes)) {
      if (sizeBytes > bytesMax || names.length > entriesMax) return
      visit(`${path}/${name}`, isEmpty)
    }
  }
  const kind = lstatSync(top, { throwIfNoEntry: false })?.isDirectory() ? 'directory' : 'file'
  visit(top, false)
  if (names.length === 0 || sizeBytes > bytesMax || names.length > entriesMax) return undefined
  return {
    path: top,
    label,
    isSoftware,
    kind,
    names,
    entries: states,
    key: sha256Hex(lines.join('\0')),
    sizeBytes,
    diskBytes: sizeBytes + blockBytes * (names.length + 16),
    changedEpochMs,
    binaries,
    linked,
    withheld,
    exposed,
    isRestricted,
    isOwned,
  }
}

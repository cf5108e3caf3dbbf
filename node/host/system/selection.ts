// [SYSTEM-9] [SYSTEM-10] Selects the files of a compute node that may be published: those of the
// distribution's packages, what is derived from them, and the administrator's choices.
//
// Invariant: the directories above a selected entry are selected. filter-archive.ts then applies the
// rules that no choice overrides.

import { dirname, resolve } from 'node:path'
import { licenseOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { ancestorsOf, isInside } from '../../../protocol/rules/jobs/roots.ts'
import { bytecodeCache } from '../../packing/file-version.ts'
import { restricted } from '../../packing/propose-export.ts'
import { clock } from '../../system/clock.ts'
import { Failure } from '../../system/failure.ts'
import type { Approved, Offer } from './choices.ts'
import {
  isModulefile,
  looksLicensed,
  mergedPath,
  settingCovering,
  type SystemRules,
} from './contents.ts'
import { isGeneratedPath } from './derived-files.ts'
import { readPackages, type Package, type Packages } from './packages.ts'
import { surveyArchive, type Item } from './survey-archive.ts'
import type { ReadArchive } from './tar-entries.ts'

export interface SelectionInput {
  readonly read: ReadArchive
  readonly packageLines: AsyncIterable<readonly string[]>
  readonly rules: SystemRules
  readonly include: readonly string[]
  readonly earlier: Approved
}

export interface Selection {
  readonly sent: ReadonlySet<string>
  readonly offers: ReadonlyMap<string, Offer>
}

interface Node extends Packages, Pick<SelectionInput, 'rules' | 'earlier'> {
  readonly items: ReadonlyMap<string, Item>
  readonly chosenPaths: readonly string[]
  /** The foreign packages with a name of `data.licensed_modules`, and with a well-known one. */
  readonly licensed: ReadonlySet<Package | undefined>
  readonly wellKnown: ReadonlySet<Package | undefined>
  isApproved(one: Package | undefined): boolean
}

/** Every system has these, although they may be in no package. */
const standardDirectories =
  /^\/(etc|usr\/local(\/(s?bin|etc|include|share|lib(64|exec)?(\/python[\d.]+(\/\w+-packages)?)?))?)?$/
const linksMax = 40
const itemsPerTurn = 5_000

/** @throws Failure `archive`, also if a choice matches nothing */
export async function selectFiles(input: SelectionInput): Promise<Selection> {
  const node = await readNode(input)
  const [sent, offers] = [new Set<string>(), new Map<string, Offer>()]
  /** The directories that have a file which stays. */
  const incomplete = new Set<string>()
  const settle = ({ path }: Item, isSent: boolean): void => {
    const set = isSent ? sent : incomplete
    for (let at = path; at !== '/' && !set.has(at); at = dirname(at)) set.add(at)
  }
  const decide = (item: Item, isDerived: boolean): void => {
    const offer = offerFor(item, node, isDerived)
    if (offer) offers.set(item.path, offer)
    settle(item, !offer || !!offer.chosenAs)
  }
  const forEach = async (kind: Item['kind'], visit: (item: Item) => void): Promise<void> => {
    let count = 0
    for (const item of node.items.values()) {
      if (item.kind !== kind) continue
      if (++count % itemsPerTurn === 0) await clock.sleep(0)
      visit(item)
    }
  }
  await forEach('file', (item) => {
    if (!bytecodeCache.test(item.path)) decide(item, !!item.isGenerated)
  })
  // Python does without its cache, so that needs no choice.
  await forEach('file', (item) => {
    const { path, source } = item
    if (!bytecodeCache.test(path)) return
    const code = source && sent.has(source.path) && node.items.get(source.path)
    const isCurrent = !!code && source.sizes.includes(code.sizeBytes)
    settle(item, isCurrent || (node.owners.has(mergedPath(path)) && !offerFor(item, node, false)))
  })
  await forEach('link', (item) => {
    const end = endOf(item.path, node.items)
    const { kind } = node.items.get(end) ?? {}
    // Images of nodes lack such files of packages as manuals.
    const isKnown = kind
      ? sent.has(end) || (kind === 'directory' && (!incomplete.has(end) || isShared(end, node)))
      : node.isApproved(node.owners.get(mergedPath(end))) || isGeneratedPath(end)
    decide(item, isKnown && isShared(dirname(item.path), node))
  })
  await forEach('directory', (item) => {
    const { path } = item
    const isEmpty = !incomplete.has(path) && sent.has(dirname(path))
    // Modulefiles that stay have stand-ins.
    if (isEmpty || isShared(path, node) || isModulefile(`${path}/`)) settle(item, true)
  })
  return { sent, offers }
}

async function readNode(input: SelectionInput): Promise<Node> {
  const { include, earlier, rules } = input
  const names = include.filter((one) => !one.startsWith('/'))
  const paths = include.filter((one) => one.startsWith('/')).map((one) => mergedPath(resolve(one)))
  const approved = new Map<Package, boolean>()
  const isChosen = ({ name, vendor }: Package): boolean =>
    !licenseOf(name, rules.licensed) &&
    (earlier.packages.includes(name) ||
      names.includes(name) ||
      (names.includes(vendor) && !licenseOf(name, restricted)))
  const packages = await readPackages(input.packageLines, isChosen)
  for (const one of packages.all) approved.set(one, !one.isForeign || isChosen(one))
  const items = await surveyArchive(input.read, packages.algorithms)
  const unknown =
    names.find((one) => !packages.all.some(({ name, vendor }) => one === name || one === vendor)) ??
    paths.find((one) => !['/', '/etc'].includes(one) && !items.has(one) && !items.has(one.slice(4)))
  if (unknown !== undefined)
    throw new Failure('archive', `--include ${unknown} matches no readable path, package or vendor`)
  const isApproved = (one: Package | undefined): boolean => !!one && approved.get(one)!
  const named = (list: readonly string[]) =>
    new Set(packages.all.filter(({ name, isForeign }) => isForeign && licenseOf(name, list)))
  const [licensed, wellKnown] = [named(rules.licensed), named(restricted)]
  return { ...packages, licensed, wellKnown, items, rules, earlier, chosenPaths: paths, isApproved }
}

/**
 * Returns undefined if the file or link needs no choice. A file is recognized by its content, so
 * diversions and the copies that installation scripts create need no rules of their own.
 */
function offerFor(item: Item, node: Node, isDerived: boolean): Offer | undefined {
  const { path, kind, sizeBytes, digests, target } = item
  const owner = node.owners.get(mergedPath(path))
  const found = digests.flatMap((digest) => node.contents.get(digest) ?? [])
  const content = kind === 'link' ? owner : (found.find(node.isApproved) ?? found[0])
  // In a tree of other files, a copy such as an empty __init__.py would be a misleading fragment.
  const isPackaged = content && (owner || isShared(dirname(path), node))
  const candidates = isPackaged ? [owner, content].filter((one) => one?.isForeign) : []
  const from = candidates.find((one) => !node.isApproved(one)) ?? candidates[0]
  if (isPackaged ? !from : isDerived) return undefined
  const version = digests[0] ?? target
  const above = [...ancestorsOf(path).slice(1), path]
  const licensedTop = licensedTopOf(item, above, from, node)
  const isChosen =
    !node.licensed.has(from) &&
    (node.earlier.files[path] === version ||
      node.chosenPaths.some(
        (one) => isInside(mergedPath(path), one) && isInside(one, mergedPath(licensedTop ?? '/')),
      ))
  return {
    path,
    kind: from ? 'foreign' : owner ? 'modified' : 'unpackaged',
    sizeBytes,
    version,
    package: from,
    tree: above.find((one) => !isShared(one, node)) ?? path,
    licensedTop,
    chosenAs: node.isApproved(from) ? 'package' : isChosen ? 'file' : undefined,
  }
}

/** A further name that the archive lacks, or that a setting covers, may be that of a licensed file. */
function licensedTopOf(
  item: Item,
  above: readonly string[],
  from: Package | undefined,
  node: Node,
) {
  const { path, names } = item
  const count = node.linkCounts.get(path) ?? 1
  const isLinked =
    count > 1 && count > names.filter((one) => !settingCovering(one, node.rules)).length
  if (looksLicensed(path)) return above.find(looksLicensed)
  return isLinked || node.licensed.has(from) || node.wellKnown.has(from) ? path : undefined
}

function isShared(directory: string, { owners, isApproved }: Node): boolean {
  return standardDirectories.test(directory) || isApproved(owners.get(mergedPath(directory)))
}

/** Follows the links in a path, as far as the archive has them. */
function endOf(path: string, items: ReadonlyMap<string, Item>): string {
  let [end, rest] = ['/', path.split('/')]
  for (let links = 0; rest.length > 0 && links <= linksMax;) {
    const next = resolve(end, rest.shift()!)
    const { kind, target = '' } = items.get(next) ?? {}
    if (kind !== 'link') end = next
    else {
      links++
      rest = [...target.split('/'), ...rest]
      if (target.startsWith('/')) end = '/'
    }
  }
  return rest.length > 0 ? path : end
}

// [SYSTEM-10] Lists the files that the administrator can choose, and records the choices. Pure.

import type { SystemChoice, SystemChoices } from '../../../protocol/api/system-layer.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import type { Package } from './packages.ts'

/** A file or link that is sent only if it is chosen. */
export interface Offer extends Pick<SystemChoice, 'kind' | 'sizeBytes'> {
  readonly path: string
  /** The digest of a file, or the target of a link. */
  readonly version: string
  /** Of the kind `foreign`. */
  readonly package: Package | undefined
  /** The outermost directory above it that is neither a package's nor standard, or else its path. */
  readonly tree: string
  /** The path that a choice must name or be inside, if the file may be licensed. */
  readonly licensedTop: string | undefined
  readonly chosenAs: 'file' | 'package' | undefined
}

/** The choices that apply again. A package's files may change; another file must be the same. */
export interface Approved {
  readonly packages: readonly string[]
  /** Versions by path. */
  readonly files: Readonly<Record<string, string>>
}

const listedMax = 1_000
/** A larger tree is listed as one entry. */
const treeFilesMax = 20

export function approvedOf(offers: readonly Offer[]): Approved {
  const chosen = (how: Offer['chosenAs']) => offers.filter(({ chosenAs }) => chosenAs === how)
  return {
    packages: [...new Set(chosen('package').map((one) => one.package!.name))],
    files: Object.fromEntries(chosen('file').map(({ path, version }) => [path, version])),
  }
}

export function listChoices(
  offers: readonly Offer[],
): Record<'chosen' | 'unchosen', SystemChoices> {
  return {
    chosen: summarize(offers.filter(({ chosenAs }) => chosenAs)),
    unchosen: summarize(offers.filter(({ chosenAs }) => !chosenAs)),
  }
}

function summarize(offers: readonly Offer[]): SystemChoices {
  const listed = [...Map.groupBy(offers, ({ kind }) => kind).values()].flatMap((ofKind) =>
    [...Map.groupBy(ofKind, (one) => one.package?.name ?? one.licensedTop ?? one.tree)]
      .flatMap(([name, all]) =>
        all[0]!.package || all[0]!.licensedTop || all.length > treeFilesMax
          ? [choiceOf(name, all)]
          : all.map((one) => choiceOf(one.path, [one])),
      )
      .sort((a, b) => compareBytes(a.name, b.name))
      .slice(0, listedMax),
  )
  return { listed, files: offers.length }
}

function choiceOf(name: string, all: readonly Offer[]): SystemChoice {
  const { kind, package: from } = all[0]!
  return {
    kind,
    name,
    ...(from && { vendor: from.vendor }),
    files: all.length,
    sizeBytes: all.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    ...(all.some(({ licensedTop }) => licensedTop) && { mayBeLicensed: true }),
  }
}

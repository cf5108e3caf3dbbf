// Selects the export that represents each site, and rejects those of another federation or key.

import { compareBytes } from '../../base/ids.ts'
import { conflict } from '../../rules/audit/audited-log.ts'
import type { Finding, LogSummary } from '../../rules/audit/replay.ts'
import type { LogResult } from './verify-log.ts'

export type Summarized = LogResult & { readonly summary: LogSummary }

interface Selection {
  /** The newest export of each site, sorted by site name. */
  readonly newest: readonly Summarized[]
  readonly foreign: ReadonlyMap<LogResult, Finding>
}

/** The audited federation is the one with the most exports. */
export function selectExports(results: readonly LogResult[]): Selection {
  const all = results
    .filter((one): one is Summarized => one.summary !== undefined)
    .toSorted(
      ({ summary: a, exported: first }, { summary: b, exported: second }) =>
        compareBytes(a.site, b.site) ||
        b.epoch - a.epoch ||
        b.size - a.size ||
        b.decisions.length - a.decisions.length ||
        (second?.at ?? 0) - (first?.at ?? 0) ||
        a.from - b.from,
    )
  const federations = [...Map.groupBy(all, ({ summary }) => summary.federation).values()]
  const reference = federations.toSorted((a, b) => b.length - a.length)[0]?.[0]
  const newest: Summarized[] = []
  const foreign = new Map<LogResult, Finding>()
  for (const one of all) {
    const newer = newest.find(({ head }) => head.site === one.head.site)
    const finding =
      checkFederation(one.summary, reference!.summary) ?? (newer && checkRootKey(one, newer))
    if (finding) foreign.set(one, finding)
    else if (!newer) newest.push(one)
  }
  return { newest, foreign }
}

function checkFederation(log: LogSummary, other: LogSummary): Finding | undefined {
  if (log.federation === other.federation) return undefined
  const detail =
    `${log.site} belongs to federation ${log.federation.slice(0, 16)}, but ${other.site} ` +
    `belongs to ${other.federation.slice(0, 16)}`
  return conflict('I9', [log.site, other.site], detail)
}

/** A site keeps its root key in every epoch, and that key signs all its other keys. */
function checkRootKey({ summary }: Summarized, newer: Summarized): Finding | undefined {
  const { site, members } = summary
  if (members.get(site)?.root === newer.summary.members.get(site)?.root) return undefined
  return conflict(
    'I9',
    [site],
    `the root key of ${site} differs from the one in ${newer.files.name}`,
  )
}

/** Checks that the files match their hashes and signatures. */
export function isIntact({ findings }: LogResult): boolean {
  return !findings.some(({ rule }) => rule === 'I1')
}

/** Checks that the export by itself violates no rule, whatever its documents say. */
export function isValid({ findings }: LogResult): boolean {
  return findings.every(({ rule }) => rule === 'I13')
}

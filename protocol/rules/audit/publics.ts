// Compares the public statements in all exports, whether or not their authors' are among them. Only
// its author's log must have a public statement, and other logs may have gaps.

import { everybody } from '../ledger/statement.ts'
import { publicKey } from '../ledger/tables.ts'
import { endOf, type AuditedLog, type CrossFinding } from './audited-log.ts'
import { comparePositions, lastOf } from './common-point.ts'
import { fork, omission, type Comparison, type MissingStatements } from './sequences.ts'

export function comparePublics(comparison: Comparison): {
  readonly findings: CrossFinding[]
  readonly missing: MissingStatements[]
} {
  const { newest, earlier } = comparison
  const logs = [...newest.values(), ...[...earlier.values()].flat()]
  const findings = [...logs.flatMap(checkNumbers), ...findForks(logs, comparison)]
  /** By author and holder. An earlier export of the holder may have a date that it has since pruned. */
  const missing = new Map<string, MissingStatements>()
  for (const holder of logs) {
    const isNewest = newest.get(holder.site) === holder
    for (const [from, publics] of Map.groupBy(holder.publics, ({ site }) => site)) {
      const current = newest.get(from)
      if (!current) continue
      const sequence = { from, to: everybody }
      for (const author of [current, ...((isNewest && earlier.get(from)) || [])]) {
        const last = lastOf(author, sequence)
        const later = publics.slice(
          publics.findLastIndex((one) => comparePositions(one, last) <= 0) + 1,
        )
        const count = later.length
        if (count === 0) continue
        const dated = later.find(({ at }) => at !== undefined)
        const first = dated && { ...sequence, e: dated.e, n: dated.n, at: dated.at! }
        if (first?.e === author.epoch)
          findings.push(...omission({ ...first, count }, { author, holder }, comparison))
        if (author !== current || holder.site === from) continue
        const since = { sinceEpochMs: first?.at ?? endOf(author), isDated: first !== undefined }
        const key = `${from} ${holder.site}`
        if (since.sinceEpochMs >= (missing.get(key)?.sinceEpochMs ?? Infinity)) continue
        missing.set(key, { ...sequence, site: from, holder: holder.site, count, ...since })
      }
    }
  }
  return { findings, missing: [...missing.values()] }
}

/** A snapshot could otherwise withdraw a rewritten statement from the comparison. */
function checkNumbers(log: AuditedLog): CrossFinding[] {
  const { site, epoch, from, publics, isFaulty } = log
  if (from === 0 || isFaulty) return []
  const last = lastOf(log, { from: site, to: everybody })
  const own = publics.filter((one) => one.site === site && one.e === epoch)
  if (own.length === last.n && own.every(({ n }, at) => n === at + 1)) return []
  const detail = `its snapshot at entry ${from} is false: it omits some of the site's public statements`
  return [{ site, index: undefined, rule: 'I10', detail, log }]
}

/** Reports at most one fork for each log and author. */
function findForks(logs: readonly AuditedLog[], comparison: Comparison): CrossFinding[] {
  const copies = new Map<string, { readonly log: AuditedLog; readonly sid: string }>()
  return logs.flatMap((log) => {
    const forks = new Map<string, CrossFinding>()
    for (const { site: from, e, n, sid } of log.publics) {
      const key = publicKey(from, e, n)
      const copy = copies.get(key)
      if (!copy) copies.set(key, { log, sid })
      else if (copy.sid !== sid && !forks.has(from)) {
        forks.set(from, fork({ from, to: everybody, e, n }, [copy.log, log], comparison))
      }
    }
    return [...forks.values()]
  })
}

// Reads the statements of exports and computes balances from them. It shares no code with the
// verifier, so that it can judge the verifier's reports.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { VerifyReport } from '../../../protocol/accounting/verify/verify.ts'
import { assert, invariant } from '../../harness.ts'

export interface Entry {
  readonly note: string
  readonly sid: string
  readonly kind: string
  readonly body: Readonly<Record<string, string | number>> & {
    readonly from: string
    readonly to: string
    readonly at: number
  }
}

export interface Export {
  readonly site: string
  readonly path: string
  /** Includes the pruned entries. */
  readonly entries: readonly Entry[]
}

export function parseEntry(note: string): Entry {
  const [first = '', second = ''] = note.split('\n')
  return {
    note,
    sid: createHash('sha256').update(`${first}\n${second}\n`).digest('hex'),
    kind: first.replace('gridnode/v1/', ''),
    body: JSON.parse(second) as Entry['body'],
  }
}

/** @param mirror an export that has the pruned entries */
export function readExport(path: string, mirror = path): Export {
  const [origin = '', size] = readFileSync(join(path, 'checkpoint'), 'utf8').split('\n')
  const entries: Entry[] = []
  for (let index = 0; entries.length < Number(size); index++) {
    const left = Number(size) - entries.length
    const name = `tile/entries/${String(index).padStart(3, '0')}${left < 256 ? `.p/${left}` : ''}`
    const bytes = readFileSync(join(existsSync(join(path, name)) ? path : mirror, name))
    for (let at = 0; at < bytes.length; at += 2 + bytes.readUInt16BE(at))
      entries.push(parseEntry(bytes.toString('utf8', at + 2, at + 2 + bytes.readUInt16BE(at))))
  }
  return { site: origin.split('/')[0]!, path, entries }
}

export function noteOf({ path }: Export, name: 'exported' | 'decided'): Entry['body'] {
  return parseEntry(readFileSync(join(path, name), 'utf8')).body
}

export function isBetween({ body: { from, to } }: Entry, one: string, two: string): boolean {
  return (from === one && to === two) || (from === two && to === one)
}

/** Splits the statements that `own` has of the pair by whether `other` has them too. */
export function compare(own: Export, other: Export): Record<'common' | 'extra', Entry[]> {
  const sids = new Set(other.entries.map(({ sid }) => sid))
  const { common = [], extra = [] } = Object.groupBy(
    own.entries.filter((entry) => isBetween(entry, own.site, other.site)),
    ({ sid }) => (sids.has(sid) ? 'common' : 'extra'),
  )
  return { common, extra }
}

/** Returns the statements that only one of their two sites has exported. */
export function unmatched(exports: readonly Export[]): Entry[] {
  return exports.flatMap((own) => exports.flatMap((other) => compare(own, other).extra))
}

/** Returns the last whole second before which the exports lack nothing. */
export function coveredUntil(exports: readonly Export[]): number {
  const ends = exports.map((one) => noteOf(one, 'exported').at)
  const first = Math.min(...ends, ...unmatched(exports).map(({ body }) => body.at))
  return Math.floor((first - 1) / 1_000) * 1_000
}

/** Totals the holds of `debtor` at `creditor`. The sites must have made no payments. */
function accountOf(entries: readonly Entry[], creditor: string, debtor: string) {
  const account = { posted: 0, asked: 0, held: 0, claimed: 0 }
  const byHold = Map.groupBy(entries, ({ body }) => body['hold'])
  for (const { kind, sid, body } of entries) {
    if (kind !== 'hold' || body.from !== debtor || body.to !== creditor || body['grant']) continue
    const steps = Object.groupBy(byHold.get(sid) ?? [], (step) => step.kind)
    const values = (step: string, field = 'amount'): number[] =>
      (steps[step] ?? []).map((one) => Number(one.body[field]))
    const claimed = Math.max(0, ...values('usage'))
    const uncontested = values('dispute', 'contested').map((amount) => claimed - amount)
    const accepted = Math.max(0, ...values('accept'), ...uncontested)
    const demands = (steps['resolve'] ?? []).filter((one) => one.body['side'] === 'forgive')
    const asks = Math.min(claimed, ...demands.map((one) => Number(one.body['amount'])))
    const isPaid = values('usage', 'final').includes(1) && accepted >= asks
    account.posted += accepted
    if (isPaid || steps['void'] || steps['declined']) continue
    account[steps['held'] ? 'held' : 'asked'] += Number(body['amount']) - accepted
    account.claimed += claimed - accepted
  }
  return account
}

export function balanceOf(entries: readonly Entry[], creditor: string, debtor: string): number {
  return accountOf(entries, creditor, debtor).posted - accountOf(entries, debtor, creditor).posted
}

/** Checks the pairs of a report against the statements that both sites have exported. */
export function assertBalances({ pairs }: VerifyReport, exports: readonly Export[]): void {
  for (const own of exports) {
    for (const other of exports.filter((one) => one !== own)) {
      const { common } = compare(own, other)
      const { asked, held, claimed } = accountOf(common, own.site, other.site)
      const agreed = Math.max(0, balanceOf(common, own.site, other.site))
      const pair = pairs.find((one) => one.creditor === own.site && one.debtor === other.site)
      invariant(() =>
        assert.equal(
          [pair?.agreed, pair?.asked, pair?.held, pair?.claimed].map((amount) =>
            Number(amount ?? 0),
          ),
          [agreed, asked, held, claimed],
          `the account of ${other.path} at ${own.path}`,
        ),
      )
    }
  }
}

// Builds the histories that the audit scenarios export: trade, decisions, key changes, restores,
// snapshots and false records. Times are milliseconds after `start`.

import { toHex } from '../../protocol/base/crypto.ts'
import { ok } from '../../protocol/base/outcome.ts'
import {
  decisionOrigin,
  readDecisions,
  replayConsents,
  replayDecisions,
} from '../../protocol/rules/ledger/decisions.ts'
import {
  admitMember,
  changeKeys,
  directionOf,
  lastIssued,
  logPublic,
  openEpoch,
  openLedger,
  sealGenesis,
  sealKeys,
} from '../../protocol/rules/ledger/ledger.ts'
import { motionId, sealConsent, type Motion } from '../../protocol/rules/ledger/motion.ts'
import { ledgerState, ledgerText } from '../../protocol/rules/ledger/snapshot.ts'
import {
  rootSigner,
  statementSigner,
  type StatementInput,
} from '../../protocol/rules/ledger/statement.ts'
import { openHead, type LedgerTables } from '../../protocol/rules/ledger/tables.ts'
import { dated, exportOf, type Files } from '../protocol/rules/ledger/exports.ts'
import {
  agreedDeal,
  credits,
  federation,
  keyFor,
  must,
  say,
  sidOf,
  site as siteName,
  start,
  step,
  tariffInput,
  tell,
  view,
  type TestSite,
} from '../protocol/rules/ledger/sites.ts'
import { governors, line } from '../vectors/ledger/decision-cases.ts'

export type World = ReturnType<typeof world>

/** Sites a and b have a contract. `out` exports a site, with a signed time if one is given. */
export function world(folder: string) {
  const [a, b, c] = federation('a', 'b', 'c') as [TestSite, TestSite, TestSite]
  const out = async (site: TestSite, ms?: number, confirmed?: string[]): Promise<Files> => {
    const files = await exportOf(site, folder)
    return ms === undefined ? files : dated(files, site, start + ms, confirmed)
  }
  return { a, b, c, deal: agreedDeal(a, b), out }
}

export function copyOf(site: TestSite): TestSite {
  return { ...site, tables: new Map([...site.tables].map(([name, rows]) => [name, new Map(rows)])) }
}

export function limit(to: TestSite, ms: number): StatementInput {
  return { kind: 'credit', to: to.name, at: start + ms, limit: credits(10_000 + ms) }
}

export function tariff(ms: number): StatementInput {
  return { ...tariffInput({ task: ms, core: 1, gib: 1 }), at: start + ms }
}

export function send(from: TestSite, to: TestSite, ms: number): string {
  return tell(from, to, limit(to, ms)).note
}

export function publish(note: string, ...sites: readonly TestSite[]): void {
  for (const site of sites) must(step(site, (v) => logPublic(v, site.name, note)))
}

export function falsify(
  site: TestSite,
  table: keyof LedgerTables,
  key: string,
  change: object,
): void {
  const record = { ...(view(site).get(table, key) as object), ...change }
  must(step(site, (v) => ok(v.put(table, key, record as never))))
}

export function without(files: Files, ...paths: readonly string[]): Files {
  return new Map([...files].filter(([path]) => !paths.includes(path)))
}

export function edited(files: Files, path: string, change: (text: string) => string): Files {
  return new Map(files).set(path, Buffer.from(change(Buffer.from(files.get(path)!).toString())))
}

/** Fills the first bundle and issues a snapshot. The returned function prunes a later export. */
export function snapshot(site: TestSite, ms: number): (files: Files) => Files {
  while (openHead(view(site)).frontier.size < 258) say(site, tariff(ms))
  const { size } = openHead(view(site)).frontier
  const book = Buffer.from(ledgerText(view(site)))
  say(site, { kind: 'snapshot', to: '*', at: start + ms, size, state: ledgerState(view(site)) })
  return (files) =>
    without(files, 'tile/entries/000')
      .set(`snapshot/${size}`, book)
      .set('pruned', Buffer.from('256\n'))
}

/** Returns the site with another statement key, which no log has declared yet. */
export function withKey(site: TestSite, label: string, epoch = 1): TestSite {
  const key = keyFor(site.name, label)
  const signer = { site: site.name, epoch, statement: statementSigner(site.name, epoch, key) }
  return { ...site, signer, keys: { ...site.keys, statement: toHex(key.publicKey) } }
}

/** Replaces the statement key of a site that has one partner. */
export function rotate(site: TestSite, partner: TestSite, ms: number): [TestSite, note: string] {
  const next = withKey(site, 'rotated')
  const { statement, witness } = next.keys
  const last = [{ site: partner.name, n: lastIssued(view(site), site.name, partner.name) }]
  const root = rootSigner(site.name, site.root)
  const { note } = must(sealKeys(view(site), root, { statement, witness, last, at: start + ms }))
  must(step(site, (v) => changeKeys(v, site.name, note)))
  return [next, note]
}

/** Opens the second epoch on a backup. */
export function restore(backup: TestSite, ms: number): TestSite {
  const { name } = backup
  const [next, log] = [withKey(backup, 'restored', 2), keyFor(name, 'restored log')]
  const keys = { ...next.keys, log: toHex(log.publicKey) }
  const after = { epoch: 1, genesis: sidOf(backup.genesis), closes: [] }
  const fields = { fed: openHead(view(backup)).federation, site: name, keys, at: start + ms, after }
  const genesis = must(sealGenesis(rootSigner(name, backup.root), fields)).note
  must(step(backup, (v) => openEpoch(v, name, genesis)))
  return { ...next, log, keys, genesis }
}

/** Lets `peer` close the first epoch of a restored site, and returns the undelivered note. */
export function close(peer: TestSite, restored: TestSite, ms: number): string {
  publish(restored.genesis, peer)
  const { n: received, sid: last } = directionOf(view(peer), restored.name, peer.name)
  const { n: issued, sid: own } = directionOf(view(peer), peer.name, restored.name)
  const fields = { epoch: 2, ends: 1, received, last, issued, own }
  return say(peer, {
    kind: 'reconcile',
    side: 'close',
    to: restored.name,
    at: start + ms,
    ...fields,
  }).note
}

/** Admits a site named d that only its sponsor knows. Its keys depend on the sponsor. */
export function admitD(founder: TestSite, sponsor: TestSite): TestSite {
  const name = siteName('d')
  const [root, log] = [keyFor(name, `root ${sponsor.name}`), keyFor(name, `log ${sponsor.name}`)]
  const d = withKey({ ...sponsor, name, root, log, tables: new Map() }, sponsor.name)
  const keys = { ...d.keys, log: toHex(log.publicKey) }
  const fields = { fed: openHead(view(sponsor)).federation, site: name, keys, at: start }
  const { note: genesis, sid } = must(sealGenesis(rootSigner(name, root), fields))
  const [first] = founder.tables.get('ledgerEntries')!.values()
  must(step(d, (v) => openLedger(v, name, { federation: first as string, genesis })))
  const admission = {
    about: 'admit',
    admit: name,
    root: toHex(root.publicKey),
    genesis: sid,
  } as const
  const policy = say(sponsor, { kind: 'policy', to: '*', at: start, ...admission }).note
  for (const each of [founder, sponsor]) {
    const notes = { genesis: each.genesis, ...(each.policy && { policy: each.policy }) }
    must(step(d, (v) => admitMember(v, name, notes)))
  }
  for (const each of [sponsor, d])
    must(step(each, (v) => admitMember(v, each.name, { policy, genesis })))
  return d
}

/** Site a adopts two decisions: its own, and one of the governors b and c. */
export function decide({ a, b, c }: World, { recorded = true, consenting = [b, c] } = {}): void {
  const first: Motion = {
    fed: openHead(view(a)).federation,
    term: 0,
    after: '',
    version: 1,
    governors: governors(b, c),
    threshold: 2,
    witnesses: [],
    quorum: 0,
    authorities: [],
    former: [],
    expelled: [],
  }
  const second = { ...first, after: motionId(first), version: 2 }
  const decision = (motion: Motion, voters: TestSite[], sites: TestSite[]): string => {
    const body = JSON.parse(line(motion, ...voters)) as { votes: string[] }
    for (const { name, signer } of sites) {
      body.votes.push(sealConsent({ motion: motionId(motion), site: name }, signer.statement).note)
    }
    return `${JSON.stringify(body)}\n`
  }
  const ballots = must(
    readDecisions(decision(first, [a], [a]) + decision(second, [b, c], consenting)),
  )
  must(step(a, (v) => ok(replayDecisions(v, ballots))))
  must(step(a, (v) => ok(replayConsents(v, ballots))))
  const heads = [first, second].map((motion) => ({
    origin: decisionOrigin,
    size: motion.version,
    root: motionId(motion),
  }))
  if (recorded) say(a, { kind: 'heads', to: '*', at: start, heads })
}

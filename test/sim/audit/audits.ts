// Runs the production verifier on random selections of a run's exports, both genuine and forged.

import { verifyLogs } from '../../../protocol/accounting/verify/verify.ts'
import { seededRandom, type Random } from '../random.ts'
import { checkAccusations, checkLiars, checkPairs, expect, type Audit } from './check-report.ts'
import {
  entriesWith,
  exportOf,
  filesOf,
  type AuditedWorld,
  type Export,
  type Exports,
} from './exports.ts'
import { forgers } from './forgeries.ts'

/** How often each case has occurred. */
export type AuditCounts = Record<string, number>

interface Auditor extends Pick<Audit, 'final' | 'dishonest' | 'count'> {
  /** Oldest first. */
  readonly all: readonly Export[]
  readonly random: Random
}

export function openAuditor(
  world: AuditedWorld,
  { taken }: Exports,
  counts: AuditCounts = {},
): Auditor {
  const final = world.machines.filter((one) => one.federation).map((one) => exportOf(one))
  return {
    final,
    all: [...taken, ...final.filter(({ machine }) => machine.process?.loop.idle())],
    dishonest: final.filter(({ machine }) => machine.lie).map(({ site }) => site),
    random: seededRandom(world.profile.seed, 'audits'),
    count: (what) => void (counts[what] = (counts[what] ?? 0) + 1),
  }
}

/** Each round has a genuine and a forged audit. A round does not depend on how many follow. */
export async function auditExports(
  world: AuditedWorld,
  exports: Exports,
  rounds: number,
): Promise<AuditCounts> {
  const counts: AuditCounts = {}
  const auditor = openAuditor(world, exports, counts)
  if (auditor.dishonest.length > 0) await auditLiar(auditor)
  const kinds = Object.keys(forgers)
  for (let round = 0; round < rounds; round++) {
    await auditGenuine(auditor, select(auditor))
    await auditForged(auditor, kinds[(world.profile.seed + round) % kinds.length]!)
  }
  return counts
}

/** Selects an export of each site near one in a random condition, and some earlier ones. */
function select({ all, random }: Auditor): Export[] {
  const condition = random.pick(['', ...new Set(all.flatMap(({ conditions }) => conditions))])
  const anchor = random.pick(
    all.filter(({ conditions }) => !condition || conditions.includes(condition)),
  )
  const spread = random.pick([1, 3, 10])
  return [...Map.groupBy(all, ({ site }) => site).values()]
    .flatMap((own) => {
      const next = own.filter(({ takenEpochMs }) => takenEpochMs < anchor.takenEpochMs).length
      const near = own.slice(Math.max(0, next - spread), next + spread)
      const chosen = own.includes(anchor) ? anchor : random.pick(near)
      const earlier = own.slice(0, own.indexOf(chosen))
      return earlier.length > 0 && random.bernoulli(300) ? [random.pick(earlier), chosen] : [chosen]
    })
    .map((one) => (random.bernoulli(200) ? { ...one, moment: undefined } : one))
}

async function verify(
  auditor: Auditor,
  exports: readonly Export[],
  untilEpochMs: number,
): Promise<Audit> {
  const departed = auditor.final.filter(({ machine }) => machine.isGone).map(({ site }) => site)
  const files = exports.map(filesOf)
  const report = await verifyLogs(files, { period: { untilEpochMs, departed } })
  const newest = report.logs
    .filter(({ role }) => role === 'newest')
    .map(({ path }) => exports[files.findIndex(({ name }) => name === path)]!)
  const audit = { ...auditor, report, exports, newest }
  checkAccusations(audit)
  return audit
}

export async function auditGenuine(
  auditor: Auditor,
  exports: readonly Export[],
  untilEpochMs = auditor.random.pick(exports).takenEpochMs - auditor.random.int(60_000),
): Promise<Audit> {
  const audit = await verify(auditor, exports, untilEpochMs)
  checkLiars(audit)
  checkPairs(audit)
  const { report, newest, count } = audit
  const cases = {
    'differing exports': report.missing.length > 0,
    'earlier exports': exports.length > newest.length,
    'undated exports': exports.some(({ moment }) => !moment),
    'a departed site': exports.some(({ machine }) => machine.isGone),
    'a verified period': report.verdict === 'holds',
    allocations: report.grants.length > 0,
    decisions: report.decisions.length > 0,
    ...Object.fromEntries(
      exports.flatMap(({ conditions }) => conditions.map((name) => [name, true])),
    ),
  }
  count('audits')
  for (const [name, applies] of Object.entries(cases)) if (applies) count(`audits with ${name}`)
  return audit
}

/** No file shows who is at fault for an undelivered statement, but its period must not pass. */
async function auditLiar(auditor: Auditor): Promise<void> {
  const { final, count } = auditor
  const liar = final.find(({ machine }) => machine.lie)!
  const [withheld] = final
    .filter((one) => one !== liar && !one.machine.isGone && !liar.machine.isGone)
    .flatMap(({ site, notes }) =>
      entriesWith(liar, site).filter(({ to, note }) => to === site && !notes.includes(note)),
    )
  const audit = await auditGenuine(auditor, final, withheld && withheld.at + 1)
  const { verdict, period } = audit.report
  if (!withheld || verdict === 'broken') return
  const isReported = period!.incomplete.some(({ code }) => code === 'statements')
  expect(
    audit,
    isReported,
    'AUDIT-8',
    `a ${withheld.kind} that ${liar.site} withholds is not reported`,
  )
  count(`periods refused for a site that ${liar.machine.world.profile.liar}`)
}

export async function auditForged(auditor: Auditor, kind: string): Promise<void> {
  const { all, final, random, dishonest, count } = auditor
  const honest = final.filter((one) => all.includes(one) && !one.machine.lie && !one.machine.isGone)
  if (honest.length === 0) return
  const own = { ...random.pick(honest), prunedBelow: 0 }
  const partners = final.filter(
    ({ site, machine }) => site !== own.site && !machine.lie && entriesWith(own, site).length > 0,
  )
  const offered = all.filter(({ site }) => partners.some((one) => one.site === site))
  if (offered.length === 0) return
  const partner = random.pick(random.pick([partners, offered]))
  const forgery = forgers[kind]!({ own, partner, random })
  if (!forgery) return
  const { forged, rule, untilEpochMs } = forgery
  const audit = await verify(
    { ...auditor, dishonest: [...dishonest, own.site] },
    [forged, partner],
    untilEpochMs,
  )
  const { findings, period, verdict } = audit.report
  const rules = findings.filter(({ site }) => site === own.site).map((one): string => one.rule)
  expect(
    audit,
    !rule || rules.includes(rule),
    'AUDIT-3',
    `${kind}: ${own.site} is not named for ${rule}`,
  )
  // The absent exports of other sites would fail the period in any case.
  const isLacking = period!.incomplete.some(({ subjects }) => subjects.includes(own.site))
  const isRefused = verdict === 'broken' || (verdict === 'incomplete' && isLacking)
  expect(audit, isRefused, 'AUDIT-8', `${kind}: ${own.site} passes until ${untilEpochMs}`)
  count(`${kind} ${rules.length > 0 ? 'named' : 'refused'}`)
}

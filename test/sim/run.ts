// Executes a whole run. The sites join, users submit jobs, and faults occur. Then the faults end,
// the federation gets a bounded time to become idle, and the ledgers are checked.

import { trancheIdOf, type JobId, type Sid } from '../../protocol/base/ids.ts'
import { draft } from '../../protocol/base/tables.ts'
import { isRecovering } from '../../protocol/machine/links/readiness.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import type { HoldRecord } from '../../protocol/rules/ledger/tables.ts'
import { peopleOf } from './actors/allowance-draws.ts'
import { startAuthorities } from './actors/authorities.ts'
import { checkDeadlines, deadlineFor } from './actors/deadlines.ts'
import { startHostility } from './actors/hostile.ts'
import { letGo, startVerbs, withWait } from './actors/job-control.ts'
import { startLeaving } from './actors/leaving.ts'
import { remaining, startLying } from './actors/liars.ts'
import { startOperators } from './actors/operators.ts'
import { startRaces } from './actors/races.ts'
import { interruptibleFor, startRenters } from './actors/rentals.ts'
import { checkSources } from './actors/sources.ts'
import { withToken } from './actors/tokens.ts'
import { startUpgrades } from './actors/upgrades.ts'
import { drawJob, parentJob } from './actors/users.ts'
import { checkSpent } from './allowances.ts'
import { auditExports, type AuditCounts } from './audit/audits.ts'
import { startExports, type Exports } from './audit/exports.ts'
import { checkBooks } from './checks/accounting.ts'
import { checkReports } from './checks/check-reports.ts'
import { watchCopies } from './checks/copies.ts'
import { checkDefects } from './checks/defects.ts'
import { checkInvariants } from './checks/invariants.ts'
import { checkSite, requireThat } from './checks/oracle.ts'
import { watchQueues } from './checks/queue.ts'
import { checkRefusals } from './checks/refusals.ts'
import { checkRentals, watchRentals } from './checks/rentals.ts'
import { checkTokenPayments } from './checks/token-budgets.ts'
import { planFaults } from './faults.ts'
import { commandFor, type Profile } from './profile.ts'
import { seededRandom } from './random.ts'
import { startArchivists } from './site/archive.ts'
import { selfOf, type Machine } from './site/machine.ts'
import { startMachine } from './site/process.ts'
import type { World } from './world-state.ts'
import { createWorld, startEpochMs, type WorldOptions } from './world.ts'

/** Called after enrollment, before the first fault. */
export const enrolledMs = 10_000
/** The number of audit rounds in a campaign. */
export const campaignAuditRounds = 4
const restMinutesMax = 240
const stepMs = 5_000
const exportEveryMs = 30_000

export interface Run {
  readonly world: World
  readonly hash: string
  readonly virtualMs: number
  readonly outcomes: Readonly<Record<string, number>> | undefined
  readonly exports: Exports
}

export interface AuditedRun extends Run {
  readonly audits: AuditCounts
}

/** Like `run`, followed by audits of the exports, for which the verifier must be awaited. */
export async function runAudited(
  profile: Profile,
  { auditRounds = 1, ...options }: WorldOptions & { readonly auditRounds?: number } = {},
): Promise<AuditedRun> {
  const result = run(profile, options)
  try {
    return { ...result, audits: await auditExports(result.world, result.exports, auditRounds) }
  } catch (error) {
    throw explained(result.world, error)
  }
}

/**
 * Runs a profile to its end. A violation throws an error that includes the end of the transcript.
 */
export function run(profile: Profile, options: WorldOptions = {}): Run {
  const world = createWorld(profile, options)
  const exports = startExports(world, exportEveryMs)
  let outcomes: Run['outcomes']
  try {
    world.enrol()
    world.time.runUntil(startEpochMs + enrolledMs)
    const end = startEpochMs + enrolledMs + profile.minutes * 60_000
    startLying(world)
    startUsers(world)
    startRenters(world)
    watchRentals(world)
    const queueCounts = watchQueues(world)
    startOperators(world)
    startAuthorities(world)
    startArchivists(world)
    startLeaving(world)
    startVerbs(world)
    startUpgrades(world)
    const plan = planFaults({ ...world, log: (text) => world.log(text) })
    world.point = (machine, what) => plan.point(machine, what)
    startHostility(world)
    startRaces(world)
    const checkCopies = profile.races && watchCopies(world)
    world.time.runUntil(end)
    plan.heal()
    heal(world)
    letGo(world)
    rest(world)
    if (profile.linkedToAll !== undefined) meet(world)
    checkDeadlines(world)
    outcomes = checkCopies?.() ?? checkRentals(world) ?? queueCounts
    checkBooks(world)
    checkRefusals(world)
    if (profile.name === 'defects') checkDefects(world)
    const left = remaining(world.machines)
    for (const one of left) checkSpent(one)
    for (const one of left) checkTokenPayments(profile, one)
    for (const { process } of profile.sources ? left : []) {
      checkSources(
        profile,
        world.machines.map(({ identity }) => identity.site),
        process!.loop.tables,
      )
    }
    for (const one of left)
      checkReports(
        one,
        world.machines.map(({ identity: { site } }) => site),
      )
    checkInvariants(left)
  } catch (error) {
    throw explained(world, error)
  }
  return {
    world,
    hash: world.hash(),
    virtualMs: world.time.now() - startEpochMs,
    outcomes,
    exports,
  }
}

export function explained(world: World, error: unknown): Error {
  const { profile } = world
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error)
  const message =
    `seed ${profile.seed} (${profile.name}, ${profile.sites.length} sites) failed: ` +
    `${text}\n  the end of its transcript:\n${world.lines.slice(-40).join('\n')}\n` +
    `replay it with: ${profile.command ?? commandFor(profile.seed)} --trace`
  return new Error(message, { cause: error })
}

function startUsers(world: World): void {
  const { profile, time, machines } = world
  for (let index = 0; index < profile.jobs; index++) {
    const random = seededRandom(profile.seed, `user ${index}`)
    // A queue forms only if most jobs have the same home.
    const isAtFirst = (profile.queues ?? profile.races) && index % 4 > 0
    const machine = random.pick(isAtFirst ? machines.slice(0, 1) : machines)
    const signed = drawJob(profile, index)
    const at = random.int(random.bernoulli(500) ? 15_000 : profile.minutes * 40_000)
    let id = signed.id
    const submit = (): void => {
      const waits = withWait(world, machine, signed, index)
      id = waits.id
      const alter =
        deadlineFor(world, machine, waits, index) ??
        interruptibleFor(profile, machine, waits, index)
      world.submit(machine, waits, alter)
    }
    const signer = { key: signed.document.key, parent: () => parentJob(machine.identity.site) }
    time.after(at, () => withToken(world, machine, signer, submit))
    if (random.bernoulli(200)) {
      time.after(at + random.between(50, 60_000), () => world.cancel(machine, id))
    }
  }
}

/** Ends all faults, and restarts the sites that are down. */
export function heal(world: World): void {
  world.healed = true
  world.log('everything is healed')
  world.network.calm()
  world.machines.forEach((machine, at) => {
    if (machine.people) openPurses(world, machine, at)
    world.time.after(100, () => startMachine(machine))
  })
}

/**
 * Lifts the allowances, because jobs that wait for them would prolong the run to the next period.
 */
function openPurses({ profile }: World, machine: Machine, at: number): void {
  const { federation, process } = machine
  machine.people = peopleOf(profile, at, { isOpen: true })
  if (federation) process?.loop.configure(selfOf(machine, federation))
}

/** Advances virtual time until no work is left. Law 5 bounds the duration. */
export function rest(world: World): void {
  const { liar, restMinutes = restMinutesMax } = world.profile
  const restMs = restMinutes * 60_000 * (liar === undefined ? 1 : 3)
  const end = world.time.now() + restMs
  for (let busy = whatIsOpen(world); busy.length > 0; busy = whatIsOpen(world)) {
    requireThat(
      world.time.now() < end,
      'laws 1 and 5',
      () => `still open after ${restMs / 60_000} healed minutes: ${busy.slice(0, 10).join('; ')}`,
    )
    world.time.runUntil(world.time.now() + stepMs)
  }
  world.log('everything is at rest')
  for (const machine of world.machines) checkSite(machine)
}

/**
 * Without a full mesh, data lost from a disk is detected only when the two sites communicate again.
 */
function meet(world: World): void {
  const sites = remaining(world.machines).map(({ identity }) => identity.site)
  for (const [at, site] of sites.entries()) {
    for (const other of sites.slice(at + 1)) world.network.reach(site, other)
  }
  world.time.runUntil(world.time.now() + stepMs)
  rest(world)
}

/** Slow periodic timers that never stop. */
const everlasting = new Set([
  'exchange',
  'offer',
  'forget',
  'archive',
  'invite',
  'reconcile',
  'day',
  'key',
  'retain',
])

/** Returns the reasons why the federation is not idle, one sentence each. */
export function whatIsOpen(world: World): string[] {
  const open: string[] = []
  for (const [id, job] of world.jobs) {
    const isLiars = world.machines.some(
      ({ identity, lie, isGone }) => (lie || isGone) && identity.site === job.site,
    )
    if (!job.answered && !isLiars) open.push(`${id} was not answered`)
  }
  for (const machine of remaining(world.machines)) open.push(...openAt(world, machine))
  return open
}

export function openAt(world: World, machine: Machine): string[] {
  const { site } = machine.identity
  const tables = machine.process?.loop.tables
  if (!tables || !machine.process?.loop.idle()) return [`${site} does not run idly`]
  const rows = <K extends keyof CoreTables>(table: K): [string, CoreTables[K]][] =>
    [...(tables.get(table) ?? [])] as [string, CoreTables[K]][]
  const open: string[] = []
  const left = leftToPeople(world, machine)
  const contracts = new Set<string>()
  for (const [id, job] of rows('jobs')) {
    const { kind } = job.state
    if (kind !== 'ended') open.push(`${site}: job ${id} is ${kind}: ${job.note}`)
  }
  for (const [id, { state, host }] of rows('homeTranches')) {
    if (left.has(id) || state.kind === 'settled') continue
    open.push(`${site}: tranche ${id} at ${host} is ${state.kind}`)
  }
  for (const [id, { phase, directive, home, contract }] of rows('hostTranches')) {
    if (left.has(id)) contracts.add(contract)
    else open.push(`${site}: hosted tranche ${id} of ${home} is ${phase} under ${directive}`)
  }
  for (const [key] of rows('outbox')) {
    if (!left.has(key.split('/')[0]!)) open.push(`${site}: statement ${key} is not acknowledged`)
  }
  for (const [name] of rows('timers')) {
    const [kind = '', of = ''] = name.split('/')
    if (!everlasting.has(kind) && !left.has(of)) open.push(`${site}: timer ${name}`)
  }
  for (const [id] of rows('hostContracts')) {
    if (!contracts.has(id) && !left.has(id)) open.push(`${site}: hosted contract ${id}`)
  }
  for (const [id, { home }] of rows('openBids')) {
    if (!left.has(home)) open.push(`${site}: open bid ${id}`)
  }
  const view = draft<CoreTables>(tables)
  for (const {
    identity: { site: other },
  } of remaining(world.machines)) {
    if (other === site || !machine.process.endpoint.keeps(other)) continue
    if (!view.get('heardPeers', other)) open.push(`${site} has received nothing from ${other}`)
    if (isRecovering(view, other)) open.push(`${site} is recovering, and ${other} has not agreed`)
  }
  if (!machine.scheduler.idle() && !world.profile.liar) open.push(`${site}: its scheduler is busy`)
  return open
}

/**
 * Tranches with a final claim that one of the two sites has lost in a disk restore. Their operators
 * close them.
 */
function leftToPeople(world: World, machine: Machine): ReadonlySet<string> {
  const { process } = machine
  const restored = new Set<string>(
    world.machines.filter(({ restores }) => restores > 0).map(({ identity }) => identity.site),
  )
  const holds = (process?.loop.tables.get('ledgerHolds') ?? new Map()) as Map<Sid, HoldRecord>
  const people = [...holds.values()]
    .filter(
      ({ home, host, claimedFinal, endedIndex }) =>
        claimedFinal === 1 && endedIndex === 0 && (restored.has(home) || restored.has(host)),
    )
    .map(({ sid }) => trancheIdOf(sid))
  return new Set<string>([...people, ...withLiars(world, machine)])
}

/** Identifies open work with a dishonest or departed site: its name, tranches and contracts. */
function withLiars(world: World, { process }: Machine): string[] {
  const liars = world.machines
    .filter(({ lie, isGone }) => lie || isGone)
    .map(({ identity }) => identity.site)
  const view = draft<CoreTables>(process?.loop.tables ?? new Map())
  const open: string[] = [...liars]
  for (const table of ['homeTranches', 'homeContracts'] as const) {
    for (const [id, { host }] of view.entries(table)) if (liars.includes(host)) open.push(id)
  }
  for (const table of ['hostTranches', 'hostContracts'] as const) {
    for (const [id, { home }] of view.entries(table)) if (liars.includes(home)) open.push(id)
  }
  return open
}

export function jobAt(machine: Machine, id: JobId): CoreTables['jobs'] | undefined {
  return machine.process && draft<CoreTables>(machine.process.loop.tables).get('jobs', id)
}

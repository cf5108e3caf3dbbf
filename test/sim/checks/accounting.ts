// Checks at the end of a run. Compares each job's history with what the schedulers actually ran,
// and audits each ledger from its leaves, alone and against the others.

import type { Sid } from '../../../protocol/base/ids.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { unpack } from '../../../protocol/base/record.ts'
import type { draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { crossCheck } from '../../../protocol/rules/audit/cross-check.ts'
import { openReplay, type LogSummary } from '../../../protocol/rules/audit/replay.ts'
import { ballotOf, decisionsOf } from '../../../protocol/rules/ledger/decisions.ts'
import { checkNow } from '../../../protocol/rules/ledger/entry.ts'
import { remaining } from '../actors/liars.ts'
import { outcomeOf } from '../site/batch-scheduler.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'
import { requireThat } from './oracle.ts'
import { holdSums } from './sums.ts'
import { wholeView } from './whole-view.ts'

export function checkBooks(world: World): void {
  const machines = remaining(world.machines)
  for (const machine of machines) {
    checkStarts(machine)
    checkPosted(machine)
  }
  for (const [id, job] of world.jobs) {
    const home = world.machines.find(({ identity }) => identity.site === job.site)!
    if (!home.lie && !home.isGone) checkStory(world, home, id)
  }
  if (world.profile.name === 'calm') checkCalm(world)
  const logs = machines.map(replayed)
  // Only logs that end at different statements are read again.
  const { findings, missing } = crossCheck(logs, {
    statementAt: () => undefined,
    balancesAt: () => undefined,
  })
  requireThat(
    missing.length === 0,
    'law 3',
    () => `after the healing, statements are missing: ${JSON.stringify(missing)}`,
  )
  requireThat(
    findings.length === 0,
    'law 3',
    () =>
      `the ledgers do not agree: ${findings
        .map(({ site, rule, detail }) => `${site} ${rule}: ${detail}`)
        .join('; ')}`,
  )
}

/**
 * Law 3: the posted amount is the sum of the accepted amounts in the log, including purged holds.
 */
function checkPosted(machine: Machine): void {
  const sums = new Map<string, bigint>()
  for (const { home, host, grant, accepted } of holdSums(leavesOf(machine)).values()) {
    // Payments from an allocation appear in no account.
    if (grant !== '') continue
    const key = `${host}>${home}`
    sums.set(key, (sums.get(key) ?? 0n) + accepted)
  }
  const view = wholeView(machine)
  for (const [key, { posted }] of view.entries('ledgerAccounts')) {
    requireThat(
      posted === (sums.get(key) ?? 0n),
      'law 3',
      () =>
        `${machine.identity.site}, account ${key}: ${posted} posted, its log makes ${sums.get(key)}`,
    )
  }
}

/** Returns the statements of the site's log on disk, plus the dropped ones from the mirror. */
export function leavesOf({ disk, mirror }: Machine): string[] {
  const here = [...disk.records('ledgerEntries')].map(([key, text]): [string, string] => [
    key,
    unpack(text) as string,
  ])
  return [...mirror, ...here].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, note]) => note)
}

/** Law 2: no task of a tranche was started twice. */
export function checkStarts({ scheduler, identity }: Machine): void {
  for (const [key, starts] of scheduler.starts) {
    requireThat(starts === 1, 'law 2', () => `${identity.site} started ${key} ${starts} times`)
  }
}

/** Laws 1 and 2: the home's record of each task matches what happened. */
export function checkStory(world: World, home: Machine, id: string): void {
  const view = wholeView(home)
  const job = view.get('jobs', id)
  // A restored disk may have lost a job. Every job that it retained must have ended.
  if (!job && home.restores > 0) return
  requireThat(job?.state.kind === 'ended', 'law 1', () => `job ${id} is lost`)
  for (const [, task] of view.entries('homeTasks')) {
    if (task.job !== id || task.state !== 'done') continue
    const name = `${task.tranche}/${task.task}`
    const host = world.machines.find(({ identity }) => identity.site === task.host)
    requireThat(
      host?.scheduler.starts.get(name) === 1,
      'law 2',
      () => `${name} is done and never ran`,
    )
    const { exitCode, missing } = outcomeOf(world.profile, { tag: task.tranche, task: task.task })
    // [RENT-13] The walltime is the regular end of a rental.
    const isRentalEnd = job!.rental !== undefined && task.report?.how === 'walltime'
    requireThat(
      isRentalEnd || (exitCode === 0 && missing.length === 0),
      'law 1',
      () => `${name} is done, and failed`,
    )
    requireThat(
      home.spool.taken.has(`${id}/${task.task}`),
      'law 1',
      () => `${name} has no results at home`,
    )
  }
  if (home.restores === 0) checkCharges(world, { view, sums: holdSums(leavesOf(home)) }, id)
}

interface Books {
  readonly view: ReturnType<typeof draft<CoreTables>>
  readonly sums: ReturnType<typeof holdSums>
}

/** Law 3: the job has paid the accepted amount, and for no more than actually ran. */
function checkCharges(world: World, { view, sums }: Books, id: string): void {
  let paid = 0n
  for (const [, tranche] of view.entries('homeTranches')) {
    if (tranche.job !== id || tranche.hold === '') continue
    // An amount that is open with a dishonest site, or left to operators, is reserved and not
    // spent.
    if (tranche.state.kind !== 'settled') continue
    const { accepted, tasks } = sums.get(tranche.hold as Sid)!
    paid += accepted
    const host = world.machines.find(({ identity }) => identity.site === tranche.host)!
    const started = [...host.scheduler.starts.keys()].filter((key) =>
      key.startsWith(`${tranche.id}/`),
    ).length
    requireThat(
      accepted === 0n || tasks <= started,
      'law 2',
      () => `${tranche.id}: ${tasks} tasks charged, ${started} ran`,
    )
    requireThat(tasks <= rangesSize(tranche.tasks), 'law 3', () => `${tranche.id}: too many`)
  }
  // [ALLOW-4] Work at the home is not recorded in any ledger.
  for (const [, { job, sid, accepted, committed, taskCap }] of view.entries('homeContracts')) {
    if (job !== id || sid !== '') continue
    paid += accepted
    requireThat(
      accepted <= taskCap * BigInt(committed),
      'ALLOW-4',
      () => `${id}: charged above the cap at home`,
    )
  }
  const { spent } = view.get('jobs', id)!
  requireThat(
    spent === paid,
    'law 3',
    () => `job ${id}: spent is ${spent}, the ledger says ${paid}`,
  )
}

const unheardOf = ['leases_lapsed', 'awards_unanswered', 'message_malformed', 'result_failed']

/** In a run without faults, each task ran once and no lease expired. */
function checkCalm(world: World): void {
  for (const machine of remaining(world.machines)) {
    const [{ identity }, view] = [machine, wholeView(machine)]
    for (const name of unheardOf) {
      requireThat(
        view.get('counters', name) === undefined,
        'calm',
        () => `${identity.site} counts ${name}: ${view.get('counters', name)}`,
      )
    }
    for (const [key, task] of view.entries('homeTasks')) {
      const once = task.attempts === 1 || (task.attempts === 0 && task.state === 'cancelled')
      // [HOST-6] Hosts spoil a few runs also without faults, and each costs an attempt.
      const wasSpoiled = task.discarded?.report.spoiled !== undefined
      requireThat(once || wasSpoiled, 'calm', () => `${key} took ${task.attempts} attempts`)
    }
  }
}

/** The log on disk, replayed from its leaves. */
function replayed(machine: Machine): LogSummary {
  const { disk, identity } = machine
  const replay = openReplay(identity.site, checkNow, {
    decisions: decisionsOf(wholeView(machine)).map(ballotOf),
  })
  for (const note of leavesOf(machine)) {
    const findings = replay.leaf(Buffer.from(note))
    requireThat(
      findings.length === 0,
      'law 3',
      () =>
        `the ledger of ${identity.site} has an invalid entry ` +
        findings.map(({ index, rule, detail }) => `${index} ${rule}: ${detail}`).join('; '),
    )
  }
  const summary = replay.summary()
  const head = disk.get('ledgerHead', 'head') as CoreTables['ledgerHead']
  requireThat(summary?.size === head.frontier.size, 'law 4', () => `${identity.site} lacks entries`)
  return summary!
}

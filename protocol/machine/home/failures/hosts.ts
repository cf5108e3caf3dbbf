// Records the hosts at which the tasks of users have failed while they worked elsewhere, and suspends
// a host at which that has happened to several users [FAIL-7].

import { sha256Hex } from '../../../base/crypto.ts'
import type { SiteName } from '../../../base/ids.ts'
import { dayMs, hourMs, minuteMs } from '../../../base/units.ts'
import { avoidedMs } from '../../../rules/jobs/failures.ts'
import type { HostFailures, Streak } from '../../model/failure-records.ts'
import { change, count, type Turn } from '../../model/turn.ts'
import { noteMissedStarts, startsOf } from '../reputation.ts'

const usersMin = 2
const findingsMax = 16
const periodsMax = 16
/** The claim for a failed task follows within this time. */
const claimDelayMs = minuteMs
/** [FAIL-8] The weight of a finding in the reputation. */
const startsPerFinding = 5

const none: HostFailures = {
  findings: [],
  periods: [],
  workedEpochMs: 0,
  suspensions: 0,
  suspendedUntilEpochMs: 0,
}

/** Records that a site is faulty for a series of the user. */
export function noteFaultyHost(turn: Turn, name: string, streak: Streak): void {
  const { view, now } = turn
  const { site, detail, untilEpochMs, firstEpochMs } = streak
  const known = view.get('startRecords', site)?.failures ?? none
  const user = hashOf(name)
  const recent = known.findings.filter((one) => now - one.untilEpochMs < dayMs)
  const isFirst = !recent.some((one) => one.user === user)
  if (isFirst) noteMissedStarts(turn, site, startsPerFinding)
  const others = recent.filter((one) => one.user !== user)
  const users = currentUsers({ ...known, findings: others }, now) + 1
  const suspends = users >= usersMin && known.suspendedUntilEpochMs <= now
  const suspensions = (recent.length > 0 ? known.suspensions : 0) + Number(suspends)
  if (suspends) count(turn, 'hosts_suspended')
  const period = { fromEpochMs: firstEpochMs - claimDelayMs, untilEpochMs: now + claimDelayMs }
  const finding = { user, epochMs: now, untilEpochMs, detail, isFirst }
  const failures: HostFailures = {
    ...known,
    findings: [...others, finding].slice(-findingsMax),
    periods: [...known.periods, period].slice(-periodsMax),
    suspensions,
    ...(suspends && { suspendedUntilEpochMs: now + avoidedMs(suspensions) }),
  }
  view.put('startRecords', site, { ...startsOf(turn, site), failures })
}

/** [FAIL-5] Reverses `noteFaultyHost`, because the tasks have failed at another site too. */
export function withdrawFaultyHost(turn: Turn, name: string, streak: Streak): void {
  const { view, now } = turn
  const { site, untilEpochMs } = streak
  const known = view.get('startRecords', site)?.failures ?? none
  const user = hashOf(name)
  const finding = known.findings.find(
    (one) => one.user === user && one.untilEpochMs === untilEpochMs,
  )
  if (!finding) return
  if (finding.isFirst) noteMissedStarts(turn, site, -startsPerFinding)
  const left = {
    ...known,
    findings: known.findings.filter((one) => one !== finding),
    periods: known.periods.filter((one) => one.untilEpochMs !== finding.epochMs + claimDelayMs),
  }
  const isLifted =
    known.suspendedUntilEpochMs > finding.epochMs && currentUsers(left, now) < usersMin
  const lifted = { suspensions: Math.max(0, known.suspensions - 1), suspendedUntilEpochMs: 0 }
  change(turn, 'startRecords', site, { failures: { ...left, ...(isLifted && lifted) } })
}

function hashOf(name: string): string {
  return sha256Hex(name).slice(0, 16)
}

function currentUsers({ findings, workedEpochMs }: HostFailures, now: number): number {
  return findings.filter((one) => one.epochMs > workedEpochMs && now - one.untilEpochMs < hourMs)
    .length
}

/** Ends a suspension, because a task that started after the latest finding has succeeded. */
export function noteWorkingHost(turn: Turn, site: SiteName, startedEpochMs: number): void {
  const known = turn.view.get('startRecords', site)?.failures
  const foundEpochMs = known?.findings.at(-1)?.epochMs ?? Infinity
  if (!known || known.workedEpochMs >= foundEpochMs || startedEpochMs < foundEpochMs) return
  const failures = { ...known, workedEpochMs: turn.now, suspendedUntilEpochMs: 0 }
  change(turn, 'startRecords', site, { failures })
}

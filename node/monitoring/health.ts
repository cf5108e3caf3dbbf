// Finds everything that is wrong at a site, for `gridnode health`, /healthz and the metrics. The
// checks only read records and numbers that are there, and send no questions.

import type { SiteName } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { formatBytes, formatCredits, formatDuration } from '../../protocol/base/units.ts'
import { isFrozen } from '../../protocol/machine/ledger/evidence.ts'
import { alarmText } from '../../protocol/machine/links/quarantine.ts'
import { isNear } from '../../protocol/machine/links/reach.ts'
import { creditLimit, exposure } from '../../protocol/rules/ledger/ledger.ts'
import { policyOf } from '../../protocol/rules/ledger/tables.ts'
import {
  healthChecks,
  type Finding,
  type HealthCheck,
  type HealthResponse,
  type Severity,
} from '../http/api/health.ts'
import type { PeerRow } from '../http/api/jobs.ts'
import { get, sorted, viewOf } from '../loop/tables.ts'
import { isLoopback } from '../net/addresses.ts'
import { drainedByHand, refusedWork } from '../views/site/admission-status.ts'
import { clockOffsets } from '../views/site/clock-offsets.ts'
import { openRows } from '../views/site/open-items.ts'
import { claimCommand, peerRows } from '../views/site/site-view.ts'
import type { HealthFacts } from './health-facts.ts'
import { overdueDebts } from './overdue-debts.ts'

interface Seen extends HealthFacts {
  readonly peers: readonly PeerRow[]
}

type Found = Pick<Finding, 'text' | 'todo'> & Partial<Pick<Finding, 'count' | 'sinceEpochMs'>>

const minuteMs = 60_000
const hourMs = 60 * minuteMs
/** Of a credit limit, in thousandths. */
const creditPermille = 850n
const clockOffMsMax = minuteMs
const downMsMax = 5 * minuteMs
/** Failed attempts of a link on demand, which take about `downMsMax` together. */
const downTriesMax = 5

export function healthOf(facts: HealthFacts): HealthResponse {
  const { tables, self, now } = facts
  const peers = peerRows(tables, self, now)
  const seen: Seen = { ...facts, peers }
  const findings = (Object.keys(healthChecks) as HealthCheck[]).flatMap((check): Finding[] => {
    const found = checks[check](seen)
    return found ? [{ check, severity: healthChecks[check], count: 1, ...found }] : []
  })
  const isAny = (severity: Severity): boolean => findings.some((one) => one.severity === severity)
  return {
    site: self.site,
    state: isAny('critical') ? 'critical' : isAny('warning') ? 'warning' : 'ok',
    peersUp: peers.filter(({ state }) => state !== 'down').length,
    peersKnown: peers.length,
    findings,
    holding: (Object.keys(healthChecks) as HealthCheck[]).filter((check) =>
      findings.every((one) => one.check !== check),
    ),
  }
}

const checks: Readonly<Record<HealthCheck, (seen: Seen) => Found | undefined>> = {
  quarantine({ tables }) {
    const held = get(tables, 'quarantine', 'own')
    return (
      held && {
        text: alarmText(held.peer, held.detail),
        todo: 'gridnode ledger recover',
        sinceEpochMs: held.epochMs,
      }
    )
  },

  evidence_own: (seen) => evidenceFound(seen, true),

  scheduler({ schedulerSilent, now }) {
    if (!schedulerSilent || now - schedulerSilent.sinceEpochMs < 10 * minuteMs) return undefined
    const { sinceEpochMs, words } = schedulerSilent
    return {
      text: `the scheduler has not answered for ${lasting(now - sinceEpochMs)}: ${words}`,
      todo: 'try its own commands as the user of the node, such as squeue or qstat',
      sinceEpochMs,
    }
  },

  disk({ diskBytesFree }) {
    if (diskBytesFree === undefined || diskBytesFree >= 2 ** 30) return undefined
    return {
      text:
        `the disk of the data directory has ${formatBytes(diskBytesFree)} left; when it is ` +
        'full, the node stops',
      todo: 'make room there, or lower staging.spool_max',
    }
  },

  database({ commitSeconds }) {
    if (commitSeconds < 10) return undefined
    return {
      text: `the database took ${Math.round(commitSeconds)} s to write once`,
      todo: 'look at the disk of the data directory: iostat -x 5',
    }
  },

  submissions({ tables, now }) {
    const found = refusedWork(tables, now)
    return (
      found && {
        text: `the site takes no work: ${found.reason}`,
        todo: 'mend what the scheduler says, then: gridnode reload',
        sinceEpochMs: found.sinceEpochMs,
      }
    )
  },

  job_accounts({ accountFaults = [] }) {
    const [text] = accountFaults
    const todo = 'fix the account, or remove it from accounts.map and accounts.pool'
    return text === undefined ? undefined : { text, todo, count: accountFaults.length }
  },

  isolation: ({ exposure }) => exposure,

  sandbox({ sandboxFault }) {
    if (sandboxFault === undefined) return undefined
    return {
      text: `tasks run without a sandbox and can read this site's keys: ${sandboxFault}`,
      todo: 'fix bubblewrap or set scheduler.sandbox = "none", then restart the daemon',
    }
  },

  config_file({ configFault }) {
    return configFault === undefined
      ? undefined
      : {
          text: `the daemon cannot reload or restart with its config file: ${configFault}`,
          todo: 'fix gridnode.toml, then: gridnode reload',
        }
  },

  permissions({ accessFixes = [] }) {
    return accessFixes.length === 0
      ? undefined
      : {
          text: "users cannot reach the socket or read the site's job defaults and templates",
          todo: accessFixes.slice(0, 5).join('; '),
          count: accessFixes.length,
        }
  },

  bidder({ tables }) {
    const decided = sorted(tables, 'answeredCalls')
      .map(([, call]) => call)
      .filter(({ by }) => by !== 'rules')
      .toSorted((a, b) => b.epochMs - a.epochMs)
    const [last] = decided
    if (last?.by !== 'nobody') return undefined
    return {
      text: `the site's own program for prices does not answer: ${last.trouble}`,
      todo: 'gridnode bids',
      sinceEpochMs: last.epochMs,
    }
  },

  alone({ peers: members, now, startedEpochMs }) {
    const peers = members.filter(isExpected)
    const isEarly = now - startedEpochMs < 2 * minuteMs
    if (isEarly || peers.length === 0 || peers.some(({ state }) => state !== 'down')) {
      return undefined
    }
    return {
      text: `none of the ${peers.length} other sites can be reached`,
      todo: 'gridnode peers --addresses',
    }
  },

  peer_down({ tables, self, peers, now, unlinkedMs = () => 0 }) {
    const knowing = { view: viewOf(tables), self }
    const down = peers
      .filter((row) => row.state === 'down' && isExpected(row))
      .map(({ site }) => ({ site: site as SiteName, downMs: unlinkedMs(site as SiteName) }))
      // A site that is linked on demand may have been idle for days before one attempt failed.
      .filter(
        ({ site, downMs }) =>
          downMs >= downMsMax &&
          (isNear(knowing, site) || (get(tables, 'unreached', site)?.tries ?? 0) >= downTriesMax),
      )
      .toSorted((a, b) => b.downMs - a.downMs)
    const [first] = down
    return (
      first && {
        text:
          `${first.site} is down: no connection for ${lasting(first.downMs)}` +
          andMore(down.length),
        todo: 'gridnode peers --addresses',
        count: down.length,
        sinceEpochMs: Math.round(now - first.downMs),
      }
    )
  },

  address({ tables, peers }) {
    const told = get(tables, 'addresses', 'own') ?? []
    const elsewhere = peers.filter(({ addresses }) => addresses.some((one) => !isLoopback(one)))
    if (told.length === 0 || !told.every(isLoopback) || elsewhere.length === 0) return undefined
    return {
      text:
        `this site tells others only ${told[0]}, which is this machine itself, and ` +
        `${elsewhere.length} other sites are elsewhere: none of them can link to it`,
      todo: 'set network.announce to an address that they can reach, and start the node again',
      count: elsewhere.length,
    }
  },

  clock({ tables, self, now }) {
    const offsets = clockOffsets(tables, self.site)
    const off = offsets
      .filter(({ aheadMs }) => Math.abs(aheadMs) > clockOffMsMax)
      .toSorted((a, b) => Math.abs(b.aheadMs) - Math.abs(a.aheadMs))
    const [worst] = off
    if (!worst) return undefined
    const by = `${lasting(Math.abs(worst.aheadMs))} ${worst.aheadMs > 0 ? 'ahead of' : 'behind'}`
    // With only one peer nobody knows whose clock is wrong.
    const isOurs = offsets.length > 1 && 2 * off.length > offsets.length
    return {
      text: isOurs
        ? `the clock of this machine is ${by} most other sites (${instant(now)})`
        : `this clock is ${by} that of ${worst.site}`,
      todo: 'timedatectl',
      count: off.length,
    }
  },

  spool({ spool: { bytes, bytesMax } }) {
    if (bytes * 10 <= bytesMax * 9) return undefined
    const part = Math.floor((100 * bytes) / bytesMax)
    return {
      text: `inputs and results fill ${part} % of staging.spool_max (${formatBytes(bytesMax)})`,
      todo: 'raise staging.spool_max, or lower staging.keep_results',
    }
  },

  credit_received: (seen) => creditFound(seen, 'received'),
  credit_given: (seen) => creditFound(seen, 'given'),

  claims({ tables, self, now }) {
    const due = openRows(tables, self.site, now).filter(
      ({ pastDue, todo }) => pastDue && todo.length > 0,
    )
    const [first] = due
    return (
      first && {
        text:
          `${due.length === 1 ? 'a claim or payment is' : `${due.length} claims or payments are`}` +
          ` past due and wait for this site, first with ${first.site}: ${first.detail}`,
        todo: 'gridnode ledger open',
        count: due.length,
        sinceEpochMs: first.dueEpochMs ?? first.sinceEpochMs,
      }
    )
  },

  overdue({ tables, self, now }) {
    const debts = overdueDebts(tables, self, now).toSorted((a, b) => a.dueEpochMs - b.dueEpochMs)
    const [first] = debts
    if (!first) return undefined
    const who =
      first.direction === 'owed_to_us'
        ? `${first.site} owes this site`
        : `this site owes ${first.site}`
    return {
      text:
        `${who} ${formatCredits(first.microcredits)}, overdue since ` +
        `${instant(first.dueEpochMs).slice(0, 10)}${andMore(debts.length)}`,
      todo: `gridnode balance ${first.site}`,
      count: debts.length,
      sinceEpochMs: first.dueEpochMs,
    }
  },

  peer({ peers }) {
    // A clock that is off has a check of its own.
    const troubled = peers.filter(({ problem }) => problem && problem.reason !== 'clock')
    const [first] = troubled
    if (!first) return undefined
    const { reason, text } = first.problem!
    return {
      text: `${first.site}: ${text}${andMore(troubled.length)}`,
      todo: reason === 'claim' ? claimCommand : 'gridnode peers',
      count: troubled.length,
    }
  },

  witnesses({ tables, self, peers, now, startedEpochMs }) {
    const { witnesses, quorum } = policyOf(viewOf(tables))
    const here = witnesses.filter(
      (site) =>
        site === self.site || peers.some((row) => row.site === site && row.state !== 'down'),
    ).length
    if (here >= quorum || now - startedEpochMs < 2 * minuteMs) return undefined
    return {
      text: `${here} of ${witnesses.length} witnesses can be reached, allocations need ${quorum}`,
      todo: 'gridnode federation',
      count: quorum - here,
    }
  },

  evidence: (seen) => evidenceFound(seen, false),

  results({ tables, self, now }) {
    const since = now - (self.keepResultsSeconds * 1000) / 2
    const waiting = sorted(tables, 'hostTranches')
      .map(([, tranche]) => tranche)
      .filter(
        ({ home, phase, endedEpochMs }) =>
          home !== self.site && phase === 'settling' && endedEpochMs > 0 && endedEpochMs < since,
      )
      .toSorted((a, b) => a.endedEpochMs - b.endedEpochMs)
    const [first] = waiting
    return (
      first && {
        text:
          `results for ${first.home} wait since ${lasting(now - first.endedEpochMs)}, and go ` +
          `after ${lasting(self.keepResultsSeconds * 1000)}${andMore(waiting.length)}`,
        todo: 'gridnode peers --addresses',
        count: waiting.length,
        sinceEpochMs: first.endedEpochMs,
      }
    )
  },

  backup({ backup, peers, now }) {
    if (!backup) return undefined
    const { lastEpochMs, siteCreatedEpochMs, ageSecondsMax } = backup
    // A personal site has no ledger that other sites depend on.
    if (lastEpochMs === undefined && peers.length === 0) return undefined
    const dueEpochMs = (lastEpochMs ?? siteCreatedEpochMs) + ageSecondsMax * 1000
    return now <= dueEpochMs
      ? undefined
      : {
          text: `${
            lastEpochMs === undefined
              ? 'no backup of this site is recorded'
              : `the last backup is ${lasting(now - lastEpochMs)} old`
          }; notify.backup_age is ${formatDuration(ageSecondsMax)}`,
          todo: 'gridnode backup DIR',
          sinceEpochMs: dueEpochMs,
        }
  },

  root_key({ rootKeyEpochMs, now }) {
    if (rootKeyEpochMs === undefined || now - rootKeyEpochMs < 24 * hourMs) return undefined
    return {
      text: 'the root key lies on this machine: whoever steals it can speak for the site for ever',
      todo: 'move keys/root.key to a safe place that is not this machine',
      sinceEpochMs: rootKeyEpochMs,
    }
  },

  drained({ tables, self }) {
    const found = drainedByHand(tables)
    if (found) {
      const why = found.reason === '' ? '' : `: ${found.reason}`
      return {
        text: `the site takes no new work${why}`,
        todo: 'gridnode undrain',
        sinceEpochMs: found.sinceEpochMs,
      }
    }
    return self.draining
      ? {
          text: 'the site takes no new work: scheduler.draining is true',
          todo: 'take it out of gridnode.toml, then: gridnode reload',
        }
      : undefined
  },

  config({ restartKeys }) {
    if (restartKeys.length === 0) return undefined
    const named = restartKeys.slice(0, 5).join(', ')
    return {
      text: `changed in the config, and counts after a start: ${named}`,
      todo: 'start the node again; running jobs go on',
      count: restartKeys.length,
    }
  },
}

/** False for a member that the administrator has closed or retired. */
function isExpected({ closed }: PeerRow): boolean {
  return !closed
}

/** Leaves out what is over: lies of an earlier epoch of ours, and sites with new credit. */
function evidenceFound({ tables, self }: Seen, isOwn: boolean): Found | undefined {
  const view = viewOf(tables)
  const kept = sorted(tables, 'evidence')
    .map(([, one]) => one)
    .filter(
      ({ accused, epoch }) =>
        (accused === self.site) === isOwn &&
        (isOwn ? epoch === self.signer.epoch : isFrozen(view, accused)),
    )
    .toSorted((a, b) => a.epochMs - b.epochMs)
  const [first] = kept
  return (
    first && {
      text: isOwn
        ? `there is proof that this site contradicted itself: ${first.what}`
        : `there is proof that ${first.accused} lied: ${first.what}${andMore(kept.length)}`,
      todo: `gridnode evidence ${first.accused}`,
      count: kept.length,
      sinceEpochMs: first.epochMs,
    }
  )
}

/** How much of a credit limit is owed or held, in thousandths. */
export function creditUsed(
  tables: Tables,
  creditor: SiteName,
  debtor: SiteName,
): bigint | undefined {
  const view = viewOf(tables)
  const limit = creditLimit(view, creditor, debtor)
  if (limit <= 0n) return undefined
  const used = exposure(view, creditor, debtor)
  return used > 0n ? (used * 1000n) / limit : 0n
}

function creditFound(
  { tables, self, peers }: Seen,
  direction: 'received' | 'given',
): Found | undefined {
  const near = peers
    .flatMap(({ site: name }) => {
      const site = name as SiteName
      const used =
        direction === 'given'
          ? creditUsed(tables, self.site, site)
          : creditUsed(tables, site, self.site)
      return used !== undefined && used > creditPermille ? [{ site, used }] : []
    })
    .toSorted((a, b) => Number(b.used - a.used))
  const [first] = near
  if (!first) return undefined
  const part = `${first.used / 10n} % used`
  return direction === 'given'
    ? {
        text:
          `the credit that ${first.site} has here is ${part}${andMore(near.length)}; beyond it ` +
          'its jobs do not run here',
        todo: `gridnode ledger credit ${first.site} AMOUNT, or ask it to pay`,
        count: near.length,
      }
    : {
        text: `credit with ${first.site} is ${part}${andMore(near.length)}; beyond it no jobs go there`,
        todo: `gridnode balance ${first.site}`,
        count: near.length,
      }
}

function andMore(count: number): string {
  return count > 1 ? ` (+${count - 1})` : ''
}

function lasting(milliseconds: number): string {
  return formatDuration(Math.round(milliseconds / 1000))
}

function instant(epochMs: number): string {
  return new Date(epochMs).toISOString().replace(/\.\d+/, '')
}

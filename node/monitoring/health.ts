// The health checks behind `gridnode health`, /healthz and the metrics. They only read existing
// records and measurements, and send no requests.

import {
  healthChecks,
  type Finding,
  type HealthCheck,
  type HealthResponse,
  type Severity,
} from '../../protocol/api/health.ts'
import type { PeerRow } from '../../protocol/api/jobs.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { timeText } from '../../protocol/base/iso-time.ts'
import { formatCredits, formatDuration, hourMs, minuteMs } from '../../protocol/base/units.ts'
import { isFrozen } from '../../protocol/machine/ledger/evidence.ts'
import { alarmText } from '../../protocol/machine/links/quarantine.ts'
import { isNear } from '../../protocol/machine/links/reach.ts'
import { creditLimit, exposure } from '../../protocol/rules/ledger/ledger.ts'
import { policyOf } from '../../protocol/rules/ledger/tables.ts'
import { get, sorted, viewOf } from '../loop/tables.ts'
import { isLoopback } from '../net/addresses.ts'
import type { DriverCheck, DriverFinding as Found } from '../scheduler/driver.ts'
import { outboundAdvice } from '../scheduler/isolation.ts'
import { manualDrain } from '../views/site/admission-status.ts'
import { openRows } from '../views/site/open-items.ts'
import { claimCommand, peerRows } from '../views/site/site-view.ts'
import { checkJobAccounts, inPlaceAdvice, checkPool, checkStrayJobs } from './account-findings.ts'
import { checkAgents } from './agent-contacts.ts'
import { checkClockSkew, checkClockStep, checkFutureDates } from './clock-findings.ts'
import { creditNoteChecks } from './credit-note-findings.ts'
import { checkData, checkImages } from './data-findings.ts'
import { diskChecks } from './disk-findings.ts'
import { checkFailingHosts, checkLocalFailures } from './failure-findings.ts'
import { expulsionFinding, governanceChecks } from './governance-findings.ts'
import type { HealthFacts } from './health-facts.ts'
import { hostChecks } from './host-findings.ts'
import { checkPendingNames, checkWrongNames } from './names/findings.ts'
import { overdueDebts } from './overdue-debts.ts'
import { checkRoutes, checkTwoCopies } from './route-findings.ts'
import { checkStandby } from './standby-watch.ts'
import { checkLeases, checkPartitions, checkProbe, checkSubmissions } from './work-findings.ts'

interface CheckInput extends HealthFacts {
  readonly peers: readonly PeerRow[]
}

type Check = (input: CheckInput) => Found | undefined
/** Only the checks of drivers may be missing. */
type Checks = Partial<Record<HealthCheck, Check>> & Record<Exclude<HealthCheck, DriverCheck>, Check>

/** Warning threshold for credit usage, in thousandths of the limit. */
const creditPermille = 850n
const downMsMax = 5 * minuteMs
/** Number of failed attempts to open an on-demand link, which together take about `downMsMax`. */
const downTriesMax = 5

export function healthOf(facts: HealthFacts): HealthResponse {
  const { tables, self, now } = facts
  const peers = peerRows(tables, self, now)
  const expected = peers.filter(isExpected)
  const input: CheckInput = { ...facts, peers }
  const byDriver: { readonly [Name in HealthCheck]?: Found | undefined } =
    facts.driverFindings ?? {}
  const findings = (Object.keys(healthChecks) as HealthCheck[]).flatMap((check): Finding[] => {
    const found = checks[check]?.(input) ?? byDriver[check]
    return found ? [{ check, severity: healthChecks[check], count: 1, ...found }] : []
  })
  const isAny = (severity: Severity): boolean => findings.some((one) => one.severity === severity)
  return {
    site: self.site,
    state: isAny('critical') ? 'critical' : isAny('warning') ? 'warning' : 'ok',
    peersUp: expected.filter(({ state }) => state !== 'down').length,
    peersKnown: expected.length,
    findings,
    holding: (Object.keys(healthChecks) as HealthCheck[]).filter((check) =>
      findings.every((one) => one.check !== check),
    ),
  }
}

const checks: Readonly<Checks> = {
  quarantine({ tables }) {
    const held = get(tables, 'quarantine', 'own')
    return (
      held && {
        text: alarmText(held.peer, held.detail),
        todo: 'gridnode billing ledger recover',
        sinceEpochMs: held.epochMs,
      }
    )
  },

  evidence_own: (input) => checkEvidence(input, true),

  scheduler({ schedulerSilent, now }) {
    if (!schedulerSilent || now - schedulerSilent.sinceEpochMs < minuteMs) return undefined
    const { sinceEpochMs, words: message } = schedulerSilent
    return {
      text: `the scheduler has not responded for ${formatElapsed(now - sinceEpochMs)}: ${message}`,
      todo: "run a scheduler command such as squeue or qstat under the daemon's account",
      sinceEpochMs,
    }
  },

  ...diskChecks,

  database({ commitSeconds }) {
    if (commitSeconds < 10) return undefined
    return {
      text: `a database commit took ${Math.round(commitSeconds)} s`,
      todo: 'check the disk of the data directory: iostat -x 5',
    }
  },

  submissions: checkSubmissions,
  partitions: checkPartitions,
  agents: checkAgents,
  task_failures: checkLocalFailures,
  failing_hosts: checkFailingHosts,
  probe: checkProbe,
  leases: checkLeases,
  job_accounts: checkJobAccounts,
  account_pool: checkPool,
  stray_jobs: checkStrayJobs,
  preemption: ({ preemptionFault }) => preemptionFault,
  isolation: ({ exposure }) => exposure,

  sandbox({ sandboxFault, outboundFault }) {
    if (outboundFault !== undefined)
      return { text: `guests have no network: ${outboundFault}`, todo: outboundAdvice }
    if (sandboxFault === undefined) return undefined
    return {
      text: `tasks run without a sandbox and can read this site's keys: ${sandboxFault}`,
      todo: 'fix bubblewrap or set scheduler.sandbox = "none", then restart the daemon',
    }
  },

  snapshot({ tables }) {
    return (
      get(tables, 'pendingSnapshot', 'own') && {
        text: 'a ledger snapshot is being written, so the site starts no work with other sites',
        todo: 'wait: work resumes when the snapshot is complete',
      }
    )
  },

  data: checkData,
  images: checkImages,
  in_place: ({ lacksInPlace }) => (lacksInPlace ? inPlaceAdvice : undefined),
  config_names: checkWrongNames,
  pending_names: checkPendingNames,

  allocation_conflict({ allocationConflict: text }) {
    const todo = 'remove one of them; until then, a reload fails and a restart applies the section'
    return text === undefined ? undefined : { text, todo }
  },

  config_file({ configError }) {
    return configError === undefined
      ? undefined
      : {
          text: `the daemon cannot reload or restart with its config file: ${configError}`,
          todo: 'fix gridnode.toml, then run: gridnode admin reload',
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
      text: `the pricing program is not responding: ${last.trouble}`,
      todo: 'gridnode bids',
      sinceEpochMs: last.epochMs,
    }
  },

  alone({ tables, self, peers: members, now, startedEpochMs }) {
    const peers = members.filter(isExpected)
    const isEarly = now - startedEpochMs < 2 * minuteMs
    if (isEarly || peers.length === 0 || peers.some(({ state }) => state !== 'down')) {
      return undefined
    }
    const cause = expulsionFinding({ tables, self })
    return {
      text: `none of the ${peers.length} other sites is reachable${cause ? `: ${cause.text}` : ''}`,
      todo: cause?.todo ?? 'gridnode sites peers --addresses',
    }
  },

  standby: checkStandby,
  unreachable: checkRoutes,
  two_copies: checkTwoCopies,

  peer_down({ tables, self, peers, now, unlinkedMs = () => 0 }) {
    const knowing = { view: viewOf(tables), self }
    const down = peers
      .filter((row) => row.state === 'down' && isExpected(row))
      .map(({ site }) => ({ site: site as SiteName, downMs: unlinkedMs(site as SiteName) }))
      // A site that is linked on demand may have been idle for days before a single attempt failed.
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
          `${first.site} is down: no connection for ${formatElapsed(first.downMs)}` +
          andMore(down.length),
        todo: 'gridnode sites peers --addresses',
        count: down.length,
        sinceEpochMs: Math.round(now - first.downMs),
      }
    )
  },

  address({ tables, peers }) {
    const announced = get(tables, 'addresses', 'own') ?? []
    const elsewhere = peers
      .filter(isExpected)
      .filter(({ addresses }) => addresses.some((one) => !isLoopback(one)))
    if (announced.length === 0 || !announced.every(isLoopback) || elsewhere.length === 0)
      return undefined
    return {
      text:
        `this site advertises only the loopback address ${announced[0]}, so ${elsewhere.length} ` +
        'sites on other machines cannot connect to it',
      todo: 'set network.announce to an address that they can reach, then restart the daemon',
      count: elsewhere.length,
    }
  },

  clock_step: checkClockStep,
  future_dates: checkFutureDates,
  clock: checkClockSkew,
  credit_received: (input) => checkCredit(input, 'received'),
  credit_given: (input) => checkCredit(input, 'given'),
  ...creditNoteChecks,

  claims({ tables, self, now }) {
    const due = openRows(tables, self.site, now).filter(
      ({ pastDue, todo }) => pastDue && todo.length > 0,
    )
    const [first] = due
    return (
      first && {
        text:
          `${due.length === 1 ? 'a claim or payment is' : `${due.length} claims or payments are`} ` +
          `past due and awaiting action by this site, first with ${first.site}: ${first.detail}`,
        todo: 'gridnode billing ledger open',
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
        `${formatTime(first.dueEpochMs).slice(0, 10)}${andMore(debts.length)}`,
      todo: `gridnode billing balance ${first.site}`,
      count: debts.length,
      sinceEpochMs: first.dueEpochMs,
    }
  },

  peer({ peers }) {
    // Clock skew and protocol numbers have their own checks.
    const troubled = peers.filter(
      ({ problem }) => problem && problem.reason !== 'clock' && problem.reason !== 'protocol',
    )
    const [first] = troubled
    if (!first) return undefined
    const { reason, text } = first.problem!
    return {
      text: `${first.site}: ${text}${andMore(troubled.length)}`,
      todo: reason === 'claim' ? claimCommand : 'gridnode sites peers',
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
      text: `${here} of ${witnesses.length} witnesses are reachable, but site allocations require ${quorum}`,
      todo: 'gridnode sites federation',
      count: quorum - here,
    }
  },

  ...governanceChecks,
  ...hostChecks,

  evidence: (input) => checkEvidence(input, false),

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
          `results for ${first.home} have been undelivered for ` +
          `${formatElapsed(now - first.endedEpochMs)} and are deleted after ` +
          `${formatElapsed(self.keepResultsSeconds * 1000)}${andMore(waiting.length)}`,
        todo: 'gridnode sites peers --addresses',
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
              : `the last backup is ${formatElapsed(now - lastEpochMs)} old`
          }; notify.backup_age is ${formatDuration(ageSecondsMax)}`,
          todo: 'gridnode admin backup DIR',
          sinceEpochMs: dueEpochMs,
        }
  },

  root_key({ rootKeyEpochMs, self, now }) {
    // The owner of a personal site can replace its whole federation.
    if (self.accounts?.ownSites?.length) return undefined
    if (rootKeyEpochMs === undefined || now - rootKeyEpochMs < 24 * hourMs) return undefined
    return {
      text:
        'the root key is stored on this machine; if it is stolen, the site can be impersonated ' +
        'permanently',
      todo: 'move keys/root.key to secure storage off this machine',
      sinceEpochMs: rootKeyEpochMs,
    }
  },

  drained({ tables, self }) {
    const found = manualDrain(tables)
    if (found) {
      const why = found.reason === '' ? '' : `: ${found.reason}`
      const until = found.untilEpochMs
      const downtime = until === undefined ? '' : ` (downtime announced until ${timeText(until)})`
      return {
        text: `the site accepts no new work${why}${downtime}`,
        todo: 'gridnode admin undrain',
        sinceEpochMs: found.sinceEpochMs,
      }
    }
    return self.draining
      ? {
          text: 'the site accepts no new work: scheduler.draining is true',
          todo: 'remove it from gridnode.toml, then run: gridnode admin reload',
        }
      : undefined
  },

  config({ restartKeys }) {
    if (restartKeys.length === 0) return undefined
    const named = restartKeys.slice(0, 5).join(', ')
    return {
      text: `config changes require a restart: ${named}`,
      todo: 'restart the daemon; running jobs are not affected',
      count: restartKeys.length,
    }
  },
}

/** Returns false for a member that the administrator has closed or retired. */
function isExpected({ closed }: PeerRow): boolean {
  return !closed
}

/**
 * Reports unresolved evidence. Evidence from an earlier epoch of this site, or against a site that
 * has since been given new credit, is ignored.
 */
function checkEvidence({ tables, self }: CheckInput, isOwn: boolean): Found | undefined {
  const view = viewOf(tables)
  const unresolved = sorted(tables, 'evidence')
    .map(([, one]) => one)
    .filter(
      ({ accused, epoch }) =>
        (accused === self.site) === isOwn &&
        (isOwn ? epoch === self.signer.epoch : isFrozen(view, accused)),
    )
    .toSorted((a, b) => a.epochMs - b.epochMs)
  const [first] = unresolved
  return (
    first && {
      text: isOwn
        ? `there is evidence that this site contradicted itself: ${first.what}`
        : `there is evidence that ${first.accused} misbehaved: ` +
          `${first.what}${andMore(unresolved.length)}`,
      todo: `gridnode audit evidence ${first.accused}`,
      count: unresolved.length,
      sinceEpochMs: first.epochMs,
    }
  )
}

/** Returns the part of a credit limit that is owed or reserved, in thousandths. */
export function creditUsed(
  { tables, self }: Pick<HealthFacts, 'tables' | 'self'>,
  peer: PeerRow,
  direction: 'received' | 'given',
): bigint | undefined {
  const site = peer.site as SiteName
  const [creditor, debtor] = direction === 'given' ? [self.site, site] : [site, self.site]
  const view = viewOf(tables)
  const limit = creditLimit(view, creditor, debtor)
  if (limit <= 0n) return undefined
  const used = exposure(view, creditor, debtor)
  return used > 0n ? (used * 1000n) / limit : 0n
}

function checkCredit(input: CheckInput, direction: 'received' | 'given'): Found | undefined {
  const near = input.peers
    .flatMap((peer) => {
      const used = creditUsed(input, peer, direction)
      return used !== undefined && used > creditPermille ? [{ site: peer.site, used }] : []
    })
    .toSorted((a, b) => Number(b.used - a.used))
  const [first] = near
  if (!first) return undefined
  const part = `${first.used / 10n}% used`
  return direction === 'given'
    ? {
        text:
          `the credit limit of ${first.site} at this site is ${part}${andMore(near.length)}; ` +
          'at the limit its jobs are refused until it pays or the limit is raised',
        todo: `gridnode billing ledger credit ${first.site} AMOUNT`,
        count: near.length,
      }
    : {
        text:
          `this site's credit limit at ${first.site} is ${part}${andMore(near.length)}; at the ` +
          'limit no jobs are placed there',
        todo: `gridnode billing balance ${first.site}`,
        count: near.length,
      }
}

function andMore(count: number): string {
  return count > 1 ? ` (+${count - 1})` : ''
}

function formatElapsed(milliseconds: number): string {
  return formatDuration(Math.round(milliseconds / 1000))
}

function formatTime(epochMs: number): string {
  return new Date(epochMs).toISOString().replace(/\.\d+/, '')
}

// Starts a federation of real processes with short timeouts, using the same init, invite and join
// commands as administrators. Also provides the queries that the end-to-end tests share.

import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { directoryFiles } from '../../cli/verify/log-files.ts'
import { verifyLogs } from '../../cli/verify/verify.ts'
import { init, join } from '../../node/site/enroll.ts'
import { findingText } from '../../protocol/accounting/verify/report.ts'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import type { JobDetail, OfferRow, PeerRow, WhyResponse } from '../../protocol/api/jobs.ts'
import type { ExportResponse, LedgerEntryRow, LedgerSummary } from '../../protocol/api/ledger.ts'
import type { InviteResponse } from '../../protocol/api/site.ts'
import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { assert, eventually, invariant, type Context } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { isRemoteRun, remoteConfig } from './remote/switch.ts'
import { program, siteAt, type Site } from './site.ts'

export interface SitePlan {
  readonly name: string
  readonly cores?: number
  readonly memoryMib?: number
  readonly scheduler?: SchedulerKind
  /** Overrides the federation's settings. */
  readonly set?: Readonly<Record<string, string>>
}

export interface FederationPlan {
  /** Keeps the default of `init`. Otherwise jobs run in a copy at their home too. */
  readonly inPlace?: boolean
  readonly sites: readonly SitePlan[]
  readonly set?: Readonly<Record<string, string>>
  /** Whether the sites accept remote commands (remote/switch.ts). */
  readonly isRemote?: boolean
  /** Where each site runs and listens. The default is 127.0.0.1 on this machine. */
  readonly network?: Network
  /** A wrapper for the command that starts a daemon. It must exec the daemon. */
  readonly within?: readonly string[]
}

export interface Network {
  /** A multiaddr. If undefined, `gridnode init` writes its default. */
  listen(site: string): string | undefined
  /** A wrapper that runs a command where the site runs. */
  within(site: string): readonly string[]
}

export interface Federation {
  readonly directory: string
  readonly sites: readonly Site[]
  site(name: string): Site
}

/**
 * An auction ends when all called sites have responded, so the full window elapses only if a site
 * is silent. A short window would lose the bids of sites that get little CPU time. A lease expires
 * only if a host is down, and is longer than any pause of a running daemon.
 */
const quick = {
  'market.window': '"15s"',
  'market.bid_validity': '"30s"',
  'market.award_within': '"60s"',
  'market.lease': '"3m"',
  'market.queue_ahead': '0.0',
  'credit.default_limit': '"10000 cr"',
  'credit.require_approval': 'false',
  'tariff.core_hour': '"3600 cr"',
  'tariff.load_factor_max': '1.0',
  'log.level': '"debug"',
}

/**
 * Resolves when all sites are up and have all offers. The first founds the federation, and the
 * others join with its token.
 */
export async function openFederation(ctx: Context, plan: FederationPlan): Promise<Federation> {
  const { network } = plan
  const directory = ctx.tmp()
  const sites: Site[] = []
  for (const [index, one] of plan.sites.entries()) {
    const own = joinPath(directory, one.name)
    const listen = network ? network.listen(one.name) : `/ip4/127.0.0.1/tcp/${await freePort()}`
    await init({
      directory: own,
      site: one.name,
      ...(listen !== undefined && { listen: [listen] }),
      ...(index === 0 && { found: 'testers' }),
      scheduler: one.scheduler ?? 'embedded',
      ...((one.scheduler ?? 'embedded') === 'embedded' && {
        cores: one.cores ?? 2,
        memoryBytes: (one.memoryMib ?? 4_096) * 2 ** 20,
      }),
      set: {
        ...quick,
        'accounts.shared': 'true',
        ...(!plan.inPlace && { 'accounts.in_place': 'false' }),
        // Test tasks record what they did in files outside their directory.
        ...((one.scheduler ?? 'embedded') === 'embedded' && {
          'scheduler.sandbox': '"none"',
        }),
        ...((plan.isRemote ?? isRemoteRun) && remoteConfig(own)),
        ...plan.set,
        ...one.set,
      },
    })
    sites.push(siteAt(ctx, one.name, own, network?.within(one.name) ?? plan.within))
  }
  // No site could record a task, so `gridnode submit` would refuse a job that is not declared.
  if (!/bubblewrap|apptainer/.test(JSON.stringify([plan.set, plan.sites]))) {
    process.env['GRIDNODE_BATCH_CHECK'] = 'off'
    ctx.after(() => {
      delete process.env['GRIDNODE_BATCH_CHECK']
    })
  }
  const [founder, ...others] = sites
  await founder!.start()
  for (const site of others) {
    const { token } = await founder!.client.post<InviteResponse>('/v1/invites', {
      valid_seconds: 600,
    })
    if (network) runThere(network.within(site.name), ['join', '--dir', site.directory, token])
    else await join({ directory: site.directory, token })
  }
  await Promise.all(others.map((site) => site.start()))
  const federation: Federation = {
    directory,
    sites,
    site: (name) => sites.find((site) => site.name === name)!,
  }
  await waitForLinks(federation)
  return federation
}

/** Runs a gridnode command where a site runs, and returns its output. */
export function runThere(within: readonly string[], words: readonly string[]): string {
  const [command = program, ...others] = [...within, program, ...words]
  const ran = spawnSync(command, others, { encoding: 'utf8', timeout: 300_000 })
  if (ran.status === 0) return ran.stdout
  const why = ran.error?.message ?? ran.stderr
  throw new Error(`gridnode ${words[0]} ended with ${ran.status}: ${why}\n${ran.stdout}`)
}

/**
 * Waits until every running site is linked to every other, has its offer, and has received all
 * statements.
 */
export async function waitForLinks({ sites }: Pick<Federation, 'sites'>): Promise<void> {
  const up = sites.filter((site) => site.running())
  for (const { name, client, crash } of up) {
    await eventually(
      async () => {
        const offers = await client.get<OfferRow[]>('/v1/offers')
        const peers = await client.get<PeerRow[]>('/v1/peers')
        const here = (one: Site): boolean => offers.some((row) => row.site === one.name && row.up)
        const met = (one: Site): boolean =>
          one.name === name || peers.some((row) => row.site === one.name && row.undelivered === 0)
        return up.every((one) => here(one) && met(one))
      },
      { what: `${name} sees all other sites`, unless: crash },
    )
  }
}

export function jobOf(site: Site, job: string): Promise<JobDetail> {
  return site.client.get<JobDetail>(`/v1/jobs/${job}`)
}

export function whyOf(site: Site, job: string): Promise<WhyResponse> {
  return site.client.get<WhyResponse>(`/v1/jobs/${job}/why`)
}

export function ledgerOf(site: Site): Promise<LedgerSummary> {
  return site.client.get<LedgerSummary>('/v1/ledger')
}

export async function entriesOf(site: Site): Promise<LedgerEntryRow[]> {
  const entries: LedgerEntryRow[] = []
  for (;;) {
    const query = { from: entries.length, limit: 1_000 }
    const page = await site.client.get<LedgerEntryRow[]>('/v1/ledger/entries', query)
    if (page.length === 0) return entries
    entries.push(...page)
  }
}

/** The statements that sites issue on their own, such as reconciliations and daily digests. */
const ownAccord = ['reconcile', 'digest', 'snapshot']

/** Returns the statements that resulted from a request to this site or to another. */
export async function askedEntriesOf(site: Site): Promise<LedgerEntryRow[]> {
  return (await entriesOf(site)).filter(({ kind }) => !ownAccord.includes(kind))
}

const endStates = ['done', 'failed', 'cancelled', 'expired']

/** Waits for the job to end, and returns its final status. */
export function ended(site: Site, job: string): Promise<JobDetail> {
  return untilJob(site, job, ({ state }) => endStates.includes(state))
}

/** Resolves as soon as the job satisfies `holds`. */
export async function untilJob(
  site: Site,
  job: string,
  holds: (detail: JobDetail) => boolean,
): Promise<JobDetail> {
  let last: JobDetail | undefined
  try {
    return await eventually(
      async () => {
        last = await jobOf(site, job)
        return holds(last) ? last : undefined
      },
      { what: `job ${job}: ${holds.toString().slice(0, 120)}`, unless: site.crash },
    )
  } catch (cause) {
    const why = await whyOf(site, job).catch(String)
    const log = site.log().slice(-3_000)
    const details = JSON.stringify({ last: { ...last, script: '' }, why }, undefined, 1)
    throw Object.assign(new Error(String(cause), { cause }), { details: `${details}\n${log}` })
  }
}

/** Waits until no site has an open hold or claim, and all statements have been delivered. */
export async function settled({ sites }: Pick<Federation, 'sites'>): Promise<void> {
  for (const site of sites.filter((one) => one.running())) {
    await eventually(
      async () => {
        const { pairs } = await ledgerOf(site)
        const peers = await site.client.get<PeerRow[]>('/v1/peers')
        const closed = pairs.every(
          ({ heldByUs, heldByThem }) => heldByUs === '0' && heldByThem === '0',
        )
        return closed && peers.every(({ undelivered }) => undelivered === 0)
      },
      { what: `${site.name} has no open hold and nothing undelivered`, unless: site.crash },
    )
  }
}

/** Exports every ledger and verifies all of them offline: no finding and no open hold. */
export async function verifyLedgers(federation: Federation): Promise<VerifyReport> {
  await settled(federation)
  return await untilExportsHold(federation, async (directory) => {
    const names = federation.sites.filter((site) => site.running()).map(({ name }) => name)
    return await verifyLogs(names.map((name) => directoryFiles(joinPath(directory, name))))
  })
}

let exports = 0

/**
 * Exports every ledger into a directory and runs `verify` on it, until no hold is open and each
 * export has all statements of its site. A finding fails at once.
 */
export async function untilExportsHold(
  federation: Pick<Federation, 'sites' | 'directory'>,
  verify: (directory: string) => Promise<VerifyReport>,
): Promise<VerifyReport> {
  let violation: string | undefined
  return await invariant(() =>
    eventually(
      async () => {
        const directory = joinPath(federation.directory, `exports-${exports++}`)
        mkdirSync(directory)
        for (const { name, client } of federation.sites.filter((one) => one.running())) {
          await client.post<ExportResponse>('/v1/ledger/export', {
            directory: joinPath(directory, name),
          })
        }
        const report = await verify(directory)
        if (report.findings[0]) violation = findingText(report.findings[0])
        assert.equal([violation, report.verdict, report.findings], [undefined, 'holds', []])
        assert.equal(
          report.missing.filter(({ site, from }) => site === from),
          [],
        )
        assert.equal(report.openHolds, [], 'no hold is open')
        await balancesAgree(federation)
        return report
      },
      { what: 'all ledgers hold', unless: () => violation },
    ),
  )
}

/** Both sites of each pair report the same balance. */
export async function balancesAgree({ sites }: Pick<Federation, 'sites'>): Promise<void> {
  const said = new Map<string, bigint>()
  for (const site of sites.filter((one) => one.running())) {
    for (const pair of (await ledgerOf(site)).pairs) {
      said.set(`${site.name}>${pair.site}`, BigInt(pair.balance))
    }
  }
  for (const [names, balance] of said) {
    const other = said.get(names.split('>').toReversed().join('>'))
    if (other !== undefined)
      invariant(() => assert.equal(other, -balance, `both sides of ${names}`))
  }
}

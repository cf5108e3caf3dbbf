// Reads and validates a site's config, `gridnode.toml` in its data directory. schema.ts defines the
// keys, files/ finds and merges the files, and text.ts generates the file that init writes.
//
// Invariants: a parsed config is complete and within its limits. Up to 20 errors are reported
// together, each with the file, line, key, and the expected and actual value. No key is silently
// ignored.

import { statSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { dirname, resolve } from 'node:path'
import * as v from 'valibot'
import { clip } from '../../protocol/base/clip.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { nearestFew } from '../../protocol/base/nearest.ts'
import { mebibyte, type Microcredits } from '../../protocol/base/units.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import { schedulerKinds } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { QueueRules } from '../../protocol/rules/jobs/queue.ts'
import type { UsersRules } from '../../protocol/rules/jobs/users/allowance.ts'
import type { BillingRules } from '../../protocol/rules/jobs/users/billing-rules.ts'
import type { RentalRules } from '../../protocol/rules/market/bookings.ts'
import type { GuestRules } from '../../protocol/rules/market/guests.ts'
import type { HostPrices } from '../../protocol/rules/market/prices.ts'
import { Problem } from '../system/failure.ts'
import { accountsConfig, personalIssues, type AccountsConfig } from './accounts.ts'
import { buildBilling } from './billing.ts'
import { buildConsole, consoleIssues, type ConsoleConfig } from './console.ts'
import { buildData, dataIssues, type DataConfig } from './data.ts'
import type { FailoverConfig } from './failover.ts'
import {
  describe,
  isTable,
  quotingHint,
  type Issues,
  type ListenAddress,
  type Machine,
} from './fields.ts'
import { mergeSources, treeText, type ConfigIssue } from './files/merge.ts'
import { requireProtected } from './files/permissions.ts'
import {
  readInitDefaults,
  readSources,
  siteConfigFiles,
  type ConfigSource,
} from './files/sources.ts'
import type { PlatformConfig } from './platform.ts'
import { buildPolling, type Polling } from './polling.ts'
import {
  buildGuestQueue,
  buildGuests,
  buildPrices,
  priceIssues,
  type GuestQueue,
} from './prices.ts'
import { buildQueues, queueIssues } from './queues.ts'
import { gatewayIssues, type ApiConfig, type RoutesConfig } from './remote.ts'
import { buildRentals, rentalIssues } from './rentals.ts'
import { routeIssues } from './routing/routes.ts'
import { environmentIssues } from './scheduler-environment.ts'
import { buildScheduler, schedulerKeys, type SchedulerConfig } from './scheduler.ts'
import { schemaFor, sections, type ConfigRead } from './schema.ts'
import { buildSignOn, signOnIssues, type SignOnConfig } from './sign-on.ts'
import { buildUsers, projectIssues } from './users.ts'

export const configFileName = 'gridnode.toml'

export interface Config {
  readonly site: { readonly name: SiteName }
  readonly network: RoutesConfig & {
    readonly listen: readonly string[]
    /** If empty, the listen addresses are announced. */
    readonly announce: readonly string[]
    /** Additional addresses of members whose announced addresses are out of date. */
    readonly peers: ReadonlyMap<SiteName, readonly string[]>
    /** Bytes per second, in each direction. */
    readonly bandwidth?: number | undefined
  }
  readonly api: ApiConfig
  readonly console: ConsoleConfig
  readonly signOn: SignOnConfig
  readonly scheduler: SchedulerConfig
  /** Path of `gridnode` on the compute nodes of a batch scheduler; '' for none. */
  readonly taskProgram: string
  /** Whether the site finishes its current tasks and accepts no new ones. */
  readonly draining: boolean
  readonly tariff: Self['tariff']
  readonly polling: Polling
  readonly guests: GuestRules | undefined
  readonly guestQueue: GuestQueue
  /** Undefined if the site offers no rentals. */
  readonly rentals: RentalRules | undefined
  /** `rentals.address`, which also applies to rentals that remain after `cores` is set to 0. */
  readonly rentalAddress: string
  /** Price rules that take precedence over the tariff. */
  readonly prices: HostPrices
  readonly market: Self['market']
  readonly offers: Self['offers']
  /** `market.bidder`, the path of the pricing program; '' for none. */
  readonly bidder: string
  readonly credit: Self['credit']
  readonly billing: BillingRules
  readonly ledger: {
    /** Address at which the ledger is served publicly over HTTP. */
    readonly listen: ListenAddress | 'off'
    /** Minimum age of entries that may be pruned. */
    readonly retentionSeconds: number
    readonly usageRecords: boolean
  }
  readonly notify: {
    /** Program paths; '' for none. */
    readonly run: string
    readonly mail: string
    readonly mailDomains: readonly string[]
    readonly site: readonly string[]
    /** '' for the default sender. */
    readonly from: string
    readonly backupAgeSecondsMax: number | 'off'
  }
  readonly metrics: {
    readonly listen: ListenAddress | 'off'
    /** '' for none. */
    readonly tokenFile: string
    /** Maximum number of members with their own time series. */
    readonly peersMax: number
  }
  readonly attributes: ReadonlyMap<string, string | number>
  readonly queues: QueueRules | undefined
  readonly people: UsersRules | undefined
  readonly staging: {
    /** [SPACE-1] If undefined, these follow the free space. */
    readonly spoolBytesMax: number | undefined
    readonly shareBytesMax: number | undefined
    readonly keepResultsSeconds: number
    /** Directory for running jobs, absolute or relative to the data directory. */
    readonly jobsDirectory: string
    /** [SPACE-8] The configured job directory, while tasks still need `jobsDirectory`. */
    readonly nextJobsDirectory?: string
    readonly chunksDirectory: string
    /** The keys from which these paths follow. */
    readonly directory: string
    readonly jobs: string
  }
  readonly data: DataConfig
  /** Mapping of jobs to local accounts, and rules for exporting local jobs. */
  readonly accounts: AccountsConfig
  /** Operator names by user key. Operators may control every job of this site from any site. */
  readonly operators: ReadonlyMap<string, string>
  readonly platform: PlatformConfig
  readonly failover: FailoverConfig
  readonly limits: {
    readonly jobsOpenMax: number
    readonly defaultBudgetMax: Microcredits
    readonly apiConnectionsMax: number
    readonly consoleConnectionsMax: number
  }
  readonly log: {
    readonly level: 'debug' | 'info' | 'warn' | 'error'
    readonly linesPerSecondMax: number
  }
}

export interface LoadedConfig {
  readonly config: Config
  /** The main file. */
  readonly file: string
  /** All files merged into one, without comments. */
  readonly text: string
}

const issuesShownMax = 20

export class ConfigProblem extends Problem {
  readonly faults: readonly ConfigIssue[]

  constructor(issues: readonly ConfigIssue[]) {
    const lines = issues
      .slice(0, issuesShownMax)
      .map(
        ({ file, line, key, message }) =>
          `  ${file}:${line}: ${key === '' ? '' : `${clip(key, 200)}: `}${clip(message, 1_000)}`,
      )
    const count =
      issues.length > issuesShownMax
        ? `more than ${issuesShownMax} errors; the first ${issuesShownMax} are`
        : issues.length === 1
          ? '1 error'
          : `${issues.length} errors`
    super('config', `the config has ${count}:\n${lines.join('\n')}`)
    this.faults = issues
  }
}

const roundRetryMsMin = 2_000
const roundRetryMsMax = 60_000

/** Hints for the required keys, shown when one is missing. */
const required: Readonly<Record<string, string>> = {
  'site.name': 'name = "site-a.example", the name of this site in the federation',
  'network.listen':
    'listen = ["/ip4/0.0.0.0/tcp/7700"], the addresses on which other sites connect',
}

/** Returns this machine's core count and three quarters of its memory. */
export function localMachine(): Machine {
  return {
    cores: Math.min(availableParallelism(), 65_536),
    memoryBytes: Math.max(1, Math.floor((totalmem() * 3) / 4 / mebibyte)) * mebibyte,
  }
}

export function readConfig(path: string): Config {
  return loadConfig(path).config
}

/**
 * Reads all files of a site's config. `path` is in its data directory.
 * @throws ConfigProblem with all errors in the files, or Problem if one is unreadable or unsafe
 */
export function loadConfig(path: string): LoadedConfig {
  const directory = dirname(path)
  const files = siteConfigFiles(path)
  const sources = readSources(files)
  const defaults = readInitDefaults(directory)
  requireProtected(files, { uid: statSync(directory).uid, directory })
  return parseSources(sources, localMachine(), defaults)
}

/** Parses and validates a config of one file. */
export function parseConfig(text: string, file: string, machine: Machine): Config {
  return parseSources([{ file, text }], machine).config
}

/** Merges and validates the files of a config. This function is pure: the caller supplies `machine`. */
export function parseSources(
  sources: readonly ConfigSource[],
  machine: Machine,
  defaults?: ConfigSource,
): LoadedConfig {
  const { tree, issueAt, ...merged } = mergeSources(sources, defaults)
  if (!tree) throw new ConfigProblem(merged.issues)
  const kind = isTable(tree['scheduler']) ? tree['scheduler']['kind'] : undefined
  const schema = schemaFor(kind, machine)
  const issues = [...merged.issues]
  const addIssue = (path: readonly string[], message: string): void => {
    issues.push(issueAt(path, message))
  }
  for (const [path, message] of unknownKeys(tree, kind, machine)) {
    addIssue(path, message)
    if (issues.length > issuesShownMax) break
  }
  const decoded = v.safeParse(schema, tree)
  if (!decoded.success) {
    for (const issue of decoded.issues) {
      const path = (issue.path ?? []).map((item) => String(item.key))
      addIssue(path, messageFor(issue, path))
    }
  } else {
    for (const [path, message] of contradictions(decoded.output)) addIssue(path, message)
  }
  if (issues.length > 0) {
    const order = new Map(sources.map(({ file }, at) => [file, at]))
    const rank = ({ file }: ConfigIssue): number => order.get(file) ?? sources.length
    throw new ConfigProblem(issues.toSorted((a, b) => rank(a) - rank(b) || a.line - b.line))
  }
  const config = build((decoded as { output: ConfigRead }).output)
  return { config, file: sources[0]!.file, text: treeText(tree) }
}

function messageFor(issue: v.BaseIssue<unknown>, path: readonly string[]): string {
  const missing = issue.type === 'object' && issue.received === 'undefined'
  if (missing) return `missing; expected ${required[path.join('.')] ?? 'a value'}`
  if (issue.type === 'object') return `expected a section, got ${describe(issue.input)}`
  const last = issue.path?.at(-1)
  const isNested = last?.type === 'map' && last.origin === 'value' && isTable(last.value)
  return issue.message + (isNested ? quotingHint : '')
}

/** Yields every key that no schema defines, with a suggested correction. */
function* unknownKeys(tree: Record<string, unknown>, kind: unknown, machine: Machine): Issues {
  const keysOf = (section: string): readonly string[] | undefined => {
    if (section === 'scheduler') return schedulerKeys(kind, machine)
    const schema = sections[section as keyof typeof sections]
    return 'entries' in schema ? Object.keys(schema.entries) : undefined
  }
  const names = [...Object.keys(sections), 'scheduler']
  for (const [section, value] of Object.entries(tree)) {
    if (!names.includes(section)) {
      yield [
        [section],
        `unknown ${isTable(value) ? 'section' : 'key'}${suggestion(section, names)}`,
      ]
      continue
    }
    const known = keysOf(section)
    if (!known || !isTable(value)) continue
    for (const key of Object.keys(value)) {
      if (known.includes(key)) continue
      const others = schedulerKinds.filter((one) => schedulerKeys(one, machine).includes(key))
      const elsewhere = names.find((one) => one !== section && keysOf(one)?.includes(key))
      if (section === 'scheduler' && others.length > 0) {
        const validKinds = others.map((one) => JSON.stringify(one)).join(', ')
        const own = schedulerKinds.find((one) => one === kind) ?? 'embedded'
        yield [[section, key], `valid only for kind = ${validKinds}, but kind is "${own}"`]
      } else if (elsewhere !== undefined) {
        yield [[section, key], `unknown key; it belongs in [${elsewhere}]`]
      } else yield [[section, key], `unknown key${suggestion(key, known)}`]
    }
  }
}

function suggestion(name: string, candidates: readonly string[]): string {
  const [best] = nearestFew(name, candidates, 1)
  return best ? `; did you mean ${best}?` : `; expected one of ${candidates.join(', ')}`
}

/** Yields errors for values that are valid individually but conflict with each other. */
function* contradictions(read: ConfigRead): Issues {
  const { window, bid_validity, offer_heartbeat, offer_validity } = read.market
  if (bid_validity * 1_000 <= window) {
    const why = "must be longer than market.window, or this site's bids expire before they can win"
    yield [['market', 'bid_validity'], why]
  }
  if (offer_validity * 1_000 <= offer_heartbeat) {
    const why =
      "must be longer than market.offer_heartbeat, or this site's offers expire between heartbeats"
    yield [['market', 'offer_validity'], why]
  }
  const { map, pool } = read.accounts
  if (map.some((rule) => rule.account === 'pool') && pool.length === 0) {
    yield [
      ['accounts', 'pool'],
      'must list at least one account, because accounts.map uses the pool',
    ]
  }
  yield* consoleIssues(read)
  yield* signOnIssues(read)
  yield* gatewayIssues(read)
  yield* personalIssues(read)
  yield* environmentIssues(read.scheduler)
  yield* dataIssues(read)
  yield* queueIssues(read)
  yield* priceIssues(read)
  yield* rentalIssues(read)
  yield* routeIssues(read)
  yield* projectIssues(read)
  for (const [site] of read.credit.limits) {
    if (site !== read.site.name) continue
    yield [
      ['credit', 'limits', site],
      'expected another site; a site has no credit limit with itself',
    ]
  }
}

function build(read: ConfigRead): Config {
  const { api, tariff, market, credit, staging, log } = read
  const { relay_rate: relayBytesPerSecondMax, via, ...network } = read.network
  const scheduler = buildScheduler(read.scheduler)
  return {
    site: { name: read.site.name },
    network: {
      ...network,
      relayBytesPerSecondMax,
      via,
      peers: new Map(read.network.peers as readonly (readonly [SiteName, readonly string[]])[]),
    },
    api: { socketMode: api.socket_mode, remote: api.remote, shared: api.shared },
    console: buildConsole(read.console, read.api.socket_mode),
    signOn: buildSignOn(read.sign_on),
    scheduler,
    taskProgram: read.scheduler.program ?? '',
    draining: read.scheduler.draining!,
    tariff: {
      task: tariff.task,
      coreHour: tariff.core_hour,
      gibHour: tariff.gib_hour,
      gpuHour: tariff.gpu_hour,
      speedPermille: scheduler.speedPermille,
      loadFactorMaxPermille: tariff.load_factor_max,
    },
    polling: buildPolling(read.scheduler),
    guests: buildGuests(read),
    guestQueue: buildGuestQueue(read),
    rentals: buildRentals(read),
    rentalAddress: read.rentals.address,
    prices: buildPrices(read),
    market: buildMarket(read),
    offers: { validSeconds: market.offer_validity, heartbeatMs: market.offer_heartbeat },
    bidder: market.bidder,
    credit: {
      defaultLimit: credit.default_limit,
      ...(credit.require_approval && { requireApproval: true }),
      limits: new Map(credit.limits as readonly (readonly [SiteName, Microcredits])[]),
      allocations: new Map(credit.allocations),
    },
    billing: buildBilling(read.billing),
    ledger: {
      listen: read.ledger.listen,
      retentionSeconds: read.ledger.retention,
      usageRecords: read.ledger.usage_records,
    },
    notify: {
      run: read.notify.program,
      mail: read.notify.mail,
      mailDomains: read.notify.mail_domains,
      site: read.notify.admin_addresses,
      from: read.notify.from,
      backupAgeSecondsMax: read.notify.backup_age,
    },
    metrics: {
      listen: read.metrics.listen,
      tokenFile: read.metrics.token_file,
      peersMax: read.metrics.peers,
    },
    attributes: new Map(
      read.attributes.map(([name, value]) => [
        // The attribute's name in offers and in JSON.
        name === 'memory_enforcement' ? 'memory_kept_by' : name,
        value,
      ]),
    ),
    accounts: accountsConfig(read.accounts),
    operators: new Map(read.operators.map(([name, key]) => [key, name])),
    queues: buildQueues(read),
    people: buildUsers(read),
    staging: {
      spoolBytesMax: staging.spool_max === 'auto' ? undefined : staging.spool_max,
      shareBytesMax: staging.share_max === 'auto' ? undefined : staging.share_max,
      keepResultsSeconds: staging.keep_results,
      directory: staging.directory ?? '.',
      jobs: staging.jobs,
      chunksDirectory: staging.directory ? resolve(staging.directory, 'chunks') : 'chunks',
      jobsDirectory: staging.directory ? resolve(staging.directory, staging.jobs) : staging.jobs,
    },
    data: buildData(read),
    platform: read.platform,
    failover: { afterSeconds: read.failover.timeout },
    limits: {
      jobsOpenMax: read.limits.jobs_open,
      defaultBudgetMax: read.limits.default_budget,
      apiConnectionsMax: read.limits.api_connections,
      consoleConnectionsMax: read.limits.console_connections,
    },
    log: { level: log.level, linesPerSecondMax: log.lines_per_second },
  }
}

function buildMarket({ market }: ConfigRead): Config['market'] {
  return {
    windowMs: market.window,
    bidValidSeconds: market.bid_validity,
    awardWithinSeconds: market.award_within,
    leaseSeconds: market.lease,
    acceptSeconds: market.accept_within,
    interimSeconds: market.interim,
    exposurePermille: market.exposure,
    autoPermille: market.auto_accept,
    arbiter: market.arbiter,
    shortlistSites: market.shortlist,
    queueAheadPermille: market.queue_ahead,
    bidderFails: market.bidder === '' ? undefined : market.bidder_fallback,
    roundRetryMsMin,
    roundRetryMsMax,
  }
}

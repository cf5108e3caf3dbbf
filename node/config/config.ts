// Reads and validates a site's config, `gridnode.toml` in its data directory. schema.ts defines the
// keys, and text.ts generates the file that init writes.
//
// Invariants: a parsed config is complete and within its limits. Up to 20 errors are reported
// together, each with the file, line, key, and the expected and actual value. No key is silently
// ignored.

import { readFileSync, statSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { dirname } from 'node:path'
import { TomlError } from 'smol-toml'
import * as v from 'valibot'
import { releasedPath, standardPath } from '../../protocol/api/config-aliases.ts'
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
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { accountsConfig, type AccountsConfig } from './accounts.ts'
import { buildBilling } from './billing.ts'
import { buildConsole, consoleIssues, type ConsoleConfig } from './console.ts'
import { buildData, dataIssues, type DataConfig } from './data.ts'
import type { FailoverConfig } from './failover.ts'
import { describe, isTable, type Issues, type ListenAddress, type Machine } from './fields.ts'
import type { PlatformConfig } from './platform.ts'
import { buildPolling, type Polling } from './polling.ts'
import { buildGuests, buildPrices, priceIssues } from './prices.ts'
import { buildQueues, queueIssues } from './queues.ts'
import { gatewayIssues, type ApiConfig, type RoutesConfig } from './remote.ts'
import { buildRentals, rentalIssues } from './rentals.ts'
import { buildScheduler, schedulerKeys, type SchedulerConfig } from './scheduler.ts'
import { schemaFor, sections, type ConfigRead } from './schema.ts'
import { buildSignOn, signOnIssues, type SignOnConfig } from './sign-on.ts'
import { tomlLines } from './toml-lines.ts'
import { openedBefore, parseTree, withStandardNames } from './toml.ts'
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
    readonly spoolBytesMax: number
    readonly keepResultsSeconds: number
    /** Directory for running jobs, absolute or relative to the data directory. */
    readonly jobsDirectory: string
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

interface ConfigIssue {
  /** 1-based. */
  readonly line: number
  /** Key path, such as `market.window`; empty for a TOML syntax error. */
  readonly key: string
  readonly message: string
}

const issuesShownMax = 20

export class ConfigProblem extends Problem {
  readonly faults: readonly ConfigIssue[]

  constructor(file: string, issues: readonly ConfigIssue[]) {
    const lines = issues
      .slice(0, issuesShownMax)
      .map(
        ({ line, key, message }) =>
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

const configBytesMax = 1024 * 1024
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

/** @throws ConfigProblem with all errors in the file, or Problem if the file cannot be read. */
export function readConfig(path: string): Config {
  return parseConfig(readText(path), path, localMachine())
}

/** @throws Problem or ConfigProblem if the file is missing, too large or not UTF-8. */
export function readText(path: string): string {
  let bytes: Buffer
  try {
    const { size } = statSync(path)
    if (size > configBytesMax) {
      throw new Problem('config', `${path}: expected at most ${configBytesMax} bytes, got ${size}`)
    }
    bytes = readFileSync(path)
  } catch (cause) {
    if (cause instanceof Problem) throw cause
    if (codeOf(cause) === 'ENOENT') {
      throw new Problem(
        'config',
        `no site found at ${dirname(path)}; create one with 'gridnode init', or specify its ` +
          'directory with --dir DIR or GRIDNODE_DIR',
        cause,
      )
    }
    throw new Problem('config', `cannot read the config ${path}: ${messageOf(cause)}`, cause)
  }
  try {
    // TOML never allows a bare CR, so it can only be a line ending.
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes).replaceAll(/\r(?!\n)/g, '\n')
  } catch {
    throw new ConfigProblem(path, [{ line: 1, key: '', message: 'expected UTF-8 text' }])
  }
}

/** Parses and validates a config. This function is pure: the caller supplies `machine`. */
export function parseConfig(text: string, file: string, machine: Machine): Config {
  const { tree, duplicates, asWritten } = withStandardNames(parseToml(text, file))
  const lines = tomlLines(text)
  const kind = isTable(tree['scheduler']) ? tree['scheduler']['kind'] : undefined
  const schema = schemaFor(kind, machine)
  const issueAt = (path: readonly string[], message: string): ConfigIssue => ({
    line: lines.lineOf(path),
    key: path.join('.'),
    message,
  })
  const issues = duplicates.map(([first, second]) => {
    const other = `${first.join('.')} on line ${lines.lineOf(first)}`
    return issueAt(second, `same as ${other}; use only the name ${standardPath(first).at(-1)}`)
  })
  const addIssue = (path: readonly string[], message: string): void => {
    issues.push(issueAt(asWritten(path), message))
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
    issues.sort((a, b) => a.line - b.line)
    throw new ConfigProblem(file, issues)
  }
  return build((decoded as { output: ConfigRead }).output)
}

function parseToml(text: string, file: string): Record<string, unknown> {
  try {
    return parseTree(text)
  } catch (error) {
    if (!(error instanceof TomlError)) throw error
    const what = error.message.split('\n')[0]?.replace(/^Invalid TOML document: /, '') ?? ''
    const hint = /[\u00a0\u2018-\u201e]/.test(text.split('\n')[error.line - 1] ?? '')
      ? '; retype the non-breaking spaces or typographic quotes in this line'
      : ''
    const before = openedBefore(text, error.line)
    const message =
      before === undefined
        ? `invalid TOML at column ${error.column}: ${what}${hint}`
        : `this section is already defined on line ${before}; merge the two`
    throw new ConfigProblem(file, [{ line: error.line, key: '', message }])
  }
}

function messageFor(issue: v.BaseIssue<unknown>, path: readonly string[]): string {
  const missing = issue.type === 'object' && issue.received === 'undefined'
  if (missing) return `missing; expected ${required[path.join('.')] ?? 'a value'}`
  if (issue.type === 'object') return `expected a section, got ${describe(issue.input)}`
  return issue.message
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
      const elsewhere = names.find(
        (one) => one !== section && keysOf(one)?.includes(standardPath([one, key])[1]!),
      )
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
  yield* dataIssues(read)
  yield* queueIssues(read)
  yield* priceIssues(read)
  yield* rentalIssues(read)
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
    rentals: buildRentals(read),
    rentalAddress: read.rentals.address,
    prices: buildPrices(read),
    market: {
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
    },
    offers: { validSeconds: market.offer_validity, heartbeatMs: market.offer_heartbeat },
    bidder: market.bidder,
    credit: {
      defaultLimit: credit.default_limit,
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
    // Offers keep the released names.
    attributes: new Map(
      read.attributes.map(([name, value]) => [releasedPath(['attributes', name])[1]!, value]),
    ),
    accounts: accountsConfig(read.accounts),
    operators: new Map(read.operators.map(([name, key]) => [key, name])),
    queues: buildQueues(read),
    people: buildUsers(read),
    staging: {
      spoolBytesMax: staging.spool_max,
      keepResultsSeconds: staging.keep_results,
      jobsDirectory: staging.jobs,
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

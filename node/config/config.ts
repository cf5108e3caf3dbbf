// The config of a site: `gridnode.toml` in its data directory, read once at start. What it may hold
// is in schema.ts; init writes it with comments (text.ts).
//
// Invariants: a config that was read is complete and within its bounds; up to 20 problems are
// reported at once, each with file, line, key, what was expected and what came; no key is ever
// ignored.

import { readFileSync, statSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { dirname } from 'node:path'
import { TomlError } from 'smol-toml'
import * as v from 'valibot'
import { clip } from '../../protocol/base/clip.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { nearestFew } from '../../protocol/base/nearest.ts'
import type { Microcredits } from '../../protocol/base/units.ts'
import type { QueueRules } from '../../protocol/rules/jobs/queue.ts'
import type { AccountRules } from '../../protocol/rules/jobs/users/account-map.ts'
import type { UsersRules } from '../../protocol/rules/jobs/users/allowance.ts'
import type { BillingRules } from '../../protocol/rules/jobs/users/billing-rules.ts'
import type { GuestRules } from '../../protocol/rules/market/guests.ts'
import type { HostPrices } from '../../protocol/rules/market/prices.ts'
import { codeOf, messageOf, Problem } from '../system/failure.ts'
import { buildBilling } from './billing.ts'
import { buildConsole, consoleFaults, type ConsoleConfig } from './console.ts'
import { describe, isTable, type ListenAddress, type Machine } from './fields.ts'
import { buildPolling, type Polling } from './polling.ts'
import { buildGuests, buildPrices, priceFaults } from './prices.ts'
import { buildQueues, queueFaults } from './queues.ts'
import { buildScheduler, schedulerKeys, schedulerKinds, type SchedulerConfig } from './scheduler.ts'
import { schemaFor, sections, type ConfigRead } from './schema.ts'
import { tomlLines } from './toml-lines.ts'
import { openedBefore, parseTree } from './toml.ts'
import { buildUsers, projectFaults } from './users.ts'

export const configFileName = 'gridnode.toml'

export interface Config {
  readonly site: { readonly name: SiteName }
  readonly network: {
    readonly listen: readonly string[]
    /** Empty: what we listen on. */
    readonly announce: readonly string[]
    /** Where to look for members whose addresses, as they told them, are not right any more. */
    readonly peers: ReadonlyMap<SiteName, readonly string[]>
  }
  readonly api: { readonly socketMode: number }
  readonly console: ConsoleConfig
  readonly scheduler: SchedulerConfig
  /** Finish what is here and take no new work. */
  readonly draining: boolean
  readonly tariff: {
    readonly taskMicrocredits: Microcredits
    readonly coreHourMicrocredits: Microcredits
    readonly gibHourMicrocredits: Microcredits
    readonly gpuHourMicrocredits: Microcredits
    /** Prices rise in proportion to the load from 1000 (idle) to this (full). */
    readonly loadFactorPermilleMax: number
  }
  readonly polling: Polling
  readonly guests: GuestRules | undefined
  /** The rows that count before the tariff. */
  readonly prices: HostPrices
  readonly market: {
    readonly windowMs: number
    readonly bidValiditySeconds: number
    /** Of a host, to answer an award. */
    readonly awardWithinSeconds: number
    readonly leaseSeconds: number
    readonly acceptWithinSeconds: number
    /** How often a host claims for a tranche that still runs. */
    readonly interimSeconds: number
    readonly exposurePermille: number
    readonly autoAcceptPermille: number
    /** '' for nobody. */
    readonly arbiter: SiteName | ''
    readonly shortlistSites: number
    /** Tasks taken beyond the free slots, in thousandths of the cores. */
    readonly queueAheadPermille: number
    /** The site's own program for prices; '' for none. */
    readonly bidder: string
    readonly bidderFails: 'refuse' | 'posted'
    readonly offerHeartbeatMs: number
    readonly offerValiditySeconds: number
  }
  readonly credit: {
    readonly defaultLimitMicrocredits: Microcredits
    readonly limitsMicrocredits: ReadonlyMap<SiteName, Microcredits>
    readonly allocationsMicrocredits: ReadonlyMap<string, Microcredits>
  }
  readonly billing: BillingRules
  readonly ledger: {
    /** Where the log is served over HTTP for everybody. */
    readonly listen: ListenAddress | 'off'
    /** So old are entries before they may be pruned. */
    readonly retentionSeconds: number
    readonly usageRecords: boolean
  }
  readonly notify: {
    /** Programs; '' for none. */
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
    /** So many members have series of their own. */
    readonly peersMax: number
  }
  readonly attributes: ReadonlyMap<string, string | number>
  readonly queues: QueueRules | undefined
  readonly people: UsersRules | undefined
  readonly staging: {
    readonly spoolBytesMax: number
    readonly keepResultsSeconds: number
    /** Where jobs lie while they run; relative to the data directory. */
    readonly jobsDirectory: string
  }
  /** Under which local accounts jobs run, and whose of ours may go where. */
  readonly accounts: AccountRules & { readonly shared?: boolean | undefined }
  /** Names by user keys: who may control every job of this site, from any node. */
  readonly operators: ReadonlyMap<string, string>
  readonly limits: {
    readonly jobsOpenMax: number
    readonly defaultBudgetMicrocreditsMax: Microcredits
    readonly apiConnectionsMax: number
    readonly consoleConnectionsMax: number
  }
  readonly log: {
    readonly level: 'debug' | 'info' | 'warn' | 'error'
    readonly linesPerSecondMax: number
  }
}

export interface ConfigFault {
  /** 1-based. */
  readonly line: number
  /** Such as `market.window`; empty when the text is no TOML. */
  readonly key: string
  readonly message: string
}

const faultsShownMax = 20

export class ConfigProblem extends Problem {
  readonly faults: readonly ConfigFault[]

  constructor(file: string, faults: readonly ConfigFault[]) {
    const lines = faults
      .slice(0, faultsShownMax)
      .map(
        ({ line, key, message }) =>
          `  ${file}:${line}: ${key === '' ? '' : `${clip(key, 200)}: `}${clip(message, 1_000)}`,
      )
    const count =
      faults.length > faultsShownMax
        ? `more than ${faultsShownMax} problems; the first are`
        : faults.length === 1
          ? 'a problem'
          : `${faults.length} problems`
    super('config', `the config has ${count}:\n${lines.join('\n')}`)
    this.faults = faults
  }
}

const configBytesMax = 1024 * 1024

/** What is expected of the keys that have no default. */
const required: Readonly<Record<string, string>> = {
  'site.name': 'name = "site-a.example", the name that the federation knows this site by',
  'network.listen': 'listen = ["/ip4/0.0.0.0/tcp/7700"], where other sites can reach this one',
}

/** Cores and three quarters of the memory of this machine. */
export function localMachine(): Machine {
  const mebibyte = 2 ** 20
  return {
    cores: Math.min(availableParallelism(), 65_536),
    memoryBytes: Math.max(1, Math.floor((totalmem() * 3) / 4 / mebibyte)) * mebibyte,
  }
}

/** @throws ConfigProblem with every fault of the file; Problem when it cannot be read. */
export function readConfig(path: string, machine: Machine = localMachine()): Config {
  return parseConfig(readText(path), path, machine)
}

/** @throws Problem or ConfigProblem: it is not there, too long or no text */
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
        `there is no site at ${dirname(path)}; make one with ` +
          "'gridnode init', or name the right directory with --dir DIR or GRIDNODE_DIR",
        cause,
      )
    }
    throw new Problem('config', `cannot read the config ${path}: ${messageOf(cause)}`, cause)
  }
  try {
    // TOML allows a CR alone nowhere, so it can only be a line end.
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes).replaceAll(/\r(?!\n)/g, '\n')
  } catch {
    throw new ConfigProblem(path, [{ line: 1, key: '', message: 'expected UTF-8 text' }])
  }
}

/** Pure but for `machine`, which is given. */
export function parseConfig(text: string, file: string, machine: Machine): Config {
  const tree = parseToml(text, file)
  const lines = tomlLines(text)
  const kind = isTable(tree['scheduler']) ? tree['scheduler']['kind'] : undefined
  const schema = schemaFor(kind, machine)
  const faults: ConfigFault[] = []
  const complain = (path: readonly string[], message: string): void => {
    faults.push({ line: lines.lineOf(path), key: path.join('.'), message })
  }
  for (const [path, message] of unknownKeys(tree, kind, machine)) {
    complain(path, message)
    if (faults.length > faultsShownMax) break
  }
  const decoded = v.safeParse(schema, tree)
  if (!decoded.success) {
    for (const issue of decoded.issues) {
      const path = (issue.path ?? []).map((item) => String(item.key))
      complain(path, messageFor(issue, path))
    }
  } else {
    for (const [path, message] of contradictions(decoded.output)) complain(path, message)
  }
  if (faults.length > 0) {
    faults.sort((left, right) => left.line - right.line)
    throw new ConfigProblem(file, faults)
  }
  return build((decoded as { output: ConfigRead }).output)
}

function parseToml(text: string, file: string): Record<string, unknown> {
  try {
    return parseTree(text)
  } catch (error) {
    if (!(error instanceof TomlError)) throw error
    const what = error.message.split('\n')[0]?.replace(/^Invalid TOML document: /, '') ?? ''
    const before = openedBefore(text, error.line)
    const message =
      before === undefined
        ? `expected TOML, but at column ${error.column}: ${what}`
        : `this section is in line ${before} already; put its keys together`
    throw new ConfigProblem(file, [{ line: error.line, key: '', message }])
  }
}

function messageFor(issue: v.BaseIssue<unknown>, path: readonly string[]): string {
  const missing = issue.type === 'object' && issue.received === 'undefined'
  if (missing) return `missing; expected ${required[path.join('.')] ?? 'a value'}`
  if (issue.type === 'object') return `expected a section, got ${describe(issue.input)}`
  return issue.message
}

/** Every key that no schema names, with what may have been meant. */
function* unknownKeys(
  tree: Record<string, unknown>,
  kind: unknown,
  machine: Machine,
): Iterable<readonly [readonly string[], string]> {
  const keysOf = (section: string): readonly string[] | undefined => {
    if (section === 'scheduler') return schedulerKeys(kind, machine)
    const schema = sections[section as keyof typeof sections]
    return 'entries' in schema ? Object.keys(schema.entries) : undefined
  }
  const names = [...Object.keys(sections), 'scheduler']
  for (const [section, value] of Object.entries(tree)) {
    if (!names.includes(section)) {
      yield [[section], `unknown ${isTable(value) ? 'section' : 'key'}${meant(section, names)}`]
      continue
    }
    const known = keysOf(section)
    if (!known || !isTable(value)) continue
    for (const key of Object.keys(value)) {
      if (known.includes(key)) continue
      const others = schedulerKinds.filter((one) => schedulerKeys(one, machine).includes(key))
      const elsewhere = names.find((one) => one !== section && keysOf(one)?.includes(key))
      if (section === 'scheduler' && others.length > 0) {
        const right = others.map((one) => JSON.stringify(one)).join(', ')
        const own = schedulerKinds.find((one) => one === kind) ?? 'embedded'
        yield [[section, key], `only for kind = ${right}, and this is "${own}"`]
      } else if (elsewhere !== undefined) {
        yield [[section, key], `unknown key; it belongs in [${elsewhere}]`]
      } else yield [[section, key], `unknown key${meant(key, known)}`]
    }
  }
}

function meant(word: string, candidates: readonly string[]): string {
  const [best] = nearestFew(word, candidates, 1)
  return best ? `; did you mean ${best}?` : `; expected one of ${candidates.join(', ')}`
}

/** Values that are right by themselves and wrong together. */
function* contradictions(read: ConfigRead): Iterable<readonly [readonly string[], string]> {
  const { window, bid_validity, offer_heartbeat, offer_validity } = read.market
  if (bid_validity * 1_000 <= window) {
    const why = 'expected longer than market.window, or no bid of ours could win'
    yield [['market', 'bid_validity'], why]
  }
  if (offer_validity * 1_000 <= offer_heartbeat) {
    const why = 'expected longer than market.offer_heartbeat, or our offers lapse in between'
    yield [['market', 'offer_validity'], why]
  }
  const { map, pool } = read.accounts
  if (map.some((rule) => rule.account === 'pool') && pool.length === 0) {
    yield [['accounts', 'pool'], 'expected names of accounts, as accounts.map gives out the pool']
  }
  yield* consoleFaults(read)
  yield* queueFaults(read)
  yield* priceFaults(read)
  yield* projectFaults(read)
  for (const [site] of read.credit.limits) {
    if (site !== read.site.name) continue
    yield [['credit', 'limits', site], 'expected another site; a site owes itself nothing']
  }
}

function build(read: ConfigRead): Config {
  const { api, tariff, market, credit, staging, log } = read
  return {
    site: { name: read.site.name },
    network: {
      ...read.network,
      peers: new Map(read.network.peers as readonly (readonly [SiteName, readonly string[]])[]),
    },
    api: { socketMode: api.socket_mode },
    console: buildConsole(read.console, read.api.socket_mode),
    scheduler: buildScheduler(read.scheduler),
    draining: read.scheduler.draining!,
    tariff: {
      taskMicrocredits: tariff.task,
      coreHourMicrocredits: tariff.core_hour,
      gibHourMicrocredits: tariff.gib_hour,
      gpuHourMicrocredits: tariff.gpu_hour,
      loadFactorPermilleMax: tariff.load_factor_max,
    },
    polling: buildPolling(read.scheduler),
    guests: buildGuests(read),
    prices: buildPrices(read),
    market: {
      windowMs: market.window,
      bidValiditySeconds: market.bid_validity,
      awardWithinSeconds: market.award_within,
      leaseSeconds: market.lease,
      acceptWithinSeconds: market.accept_within,
      interimSeconds: market.interim,
      exposurePermille: market.exposure,
      autoAcceptPermille: market.auto_accept,
      arbiter: market.arbiter,
      shortlistSites: market.shortlist,
      queueAheadPermille: market.queue_ahead,
      bidder: market.bidder,
      bidderFails: market.bidder_fails,
      offerHeartbeatMs: market.offer_heartbeat,
      offerValiditySeconds: market.offer_validity,
    },
    credit: {
      defaultLimitMicrocredits: credit.default_limit,
      allocationsMicrocredits: new Map(credit.allocations),
      limitsMicrocredits: new Map(credit.limits as readonly (readonly [SiteName, Microcredits])[]),
    },
    billing: buildBilling(read.billing),
    ledger: {
      listen: read.ledger.listen,
      retentionSeconds: read.ledger.retention,
      usageRecords: read.ledger.usage_records,
    },
    notify: {
      run: read.notify.run,
      mail: read.notify.mail,
      mailDomains: read.notify.mail_domains,
      site: read.notify.site,
      from: read.notify.from,
      backupAgeSecondsMax: read.notify.backup_age,
    },
    metrics: {
      listen: read.metrics.listen,
      tokenFile: read.metrics.token_file,
      peersMax: read.metrics.peers,
    },
    attributes: new Map(read.attributes),
    accounts: read.accounts,
    operators: new Map(read.operators.map(([name, key]) => [key, name])),
    queues: buildQueues(read),
    people: buildUsers(read),
    staging: {
      spoolBytesMax: staging.spool_max,
      keepResultsSeconds: staging.keep_results,
      jobsDirectory: staging.jobs,
    },
    limits: {
      jobsOpenMax: read.limits.jobs_open,
      defaultBudgetMicrocreditsMax: read.limits.default_budget,
      apiConnectionsMax: read.limits.api_connections,
      consoleConnectionsMax: read.limits.console_connections,
    },
    log: { level: log.level, linesPerSecondMax: log.lines_per_second },
  }
}

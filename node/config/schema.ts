// Defines all config keys: one schema per section, with the description, default and limits of each
// key. The parser and the reference are generated from it.
//
// config.ts converts the parsed values for the daemon. changes.ts lists the keys that `gridnode
// reload` applies. docs/CONTRIBUTING.md explains how to add a key.

import * as v from 'valibot'
import { parseSiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { microcreditsMax, type Microcredits } from '../../protocol/base/units.ts'
import { accountsSchema } from './accounts.ts'
import { billingSchema } from './billing.ts'
import { consoleSchema } from './console.ts'
import { dataSections } from './data.ts'
import { failoverSchema } from './failover.ts'
import * as fields from './fields.ts'
import { key, optionalKey, requiredKey, type Machine } from './fields.ts'
import { notifySchema } from './notify.ts'
import { platformSchema } from './platform.ts'
import { guestsSection, priceSections } from './prices.ts'
import { queuesSections, fairShareKey, timeZoneKey } from './queues.ts'
import { gatewayKeys, routeKeys } from './remote.ts'
import { rentalsSection } from './rentals.ts'
import { schedulerSchema, type SchedulerRead } from './scheduler.ts'
import { signOnSchema } from './sign-on.ts'
import { usersSections } from './users.ts'

const daySeconds = 86_400
const yearSeconds = 366 * daySeconds
const tebibyte = 2 ** 40
const amount = (): fields.Field<Microcredits> => fields.credits(microcreditsMax)

/** Names of the built-in cluster attributes in requirements expressions. */
const reservedAttributes = new Set([
  'site',
  'scheduler',
  'cores_total',
  'cores_free',
  'memory_mib_total',
  'memory_mib_free',
  'tasks_queued',
  'tasks_running',
  'cores_per_task_max',
  'memory_mib_per_task_max',
  'walltime_seconds_max',
  'speed_permille',
  'rate_task',
  'rate_core_hour',
  'rate_gib_hour',
  'factor_permille',
  'nodes_total',
  'gpus_total',
  'gpus_free',
  'licences',
  'queues',
  'abilities',
  'reputation_permille',
  'product_name',
  'total_logical_cpus',
  'free_slots',
  'waiting_jobs',
  'running_jobs',
  'max_slots_per_job',
  'max_main_memory',
  'max_wall_time',
  'platform',
  'os_family',
  'network_info',
])

/**
 * Number of attributes reserved for those that the daemon detects, in addition to the configured
 * ones.
 */
const detectedAttributesMax = 16

/** Key rules for tables that are indexed by site name. */
const bySite = {
  expected: 'a site name',
  ok: (name: string): boolean => parseSiteName(name) !== undefined,
  max: limits.sitesMax,
}

/**
 * The sections that do not depend on the scheduler. These definitions are the only source of their
 * documentation.
 */
export const sections = {
  site: v.object({
    name: requiredKey(
      'Name of this site in the federation. It is part of everything that the site signs, and ' +
        'cannot be changed.',
      fields.siteName(),
    ),
    time_zone: timeZoneKey,
    fair_share: fairShareKey,
  }),
  network: v.object({
    listen: requiredKey(
      'Addresses on which the daemon accepts connections from other sites, as multiaddrs. With ' +
        '[], the site only connects outward.',
      fields.addresses('listen'),
    ),
    announce: key(
      'Addresses to advertise instead of the listen addresses, if other sites reach this one ' +
        'under a different name or address.',
      fields.addresses('announce'),
      [],
      { otherwise: 'the addresses of this machine' },
    ),
    peers: key(
      'Additional addresses at which to contact a member, for use when its advertised ' +
        'addresses are out of date.',
      fields.tableOf('peers', bySite, fields.addresses('announce')),
      {},
      { example: '"site-b.example" = ["/ip4/192.0.2.7/tcp/7700"]' },
    ),
    bandwidth: optionalKey(
      'Maximum number of bytes per second for all file transfers with other sites together, in ' +
        'each direction. Messages, and transfers from and to URLs, do not count.',
      fields.bytes({ min: 2 ** 20, max: tebibyte }),
      { otherwise: 'no limit', example: '"50MiB"' },
    ),
    ...routeKeys,
  }),
  api: v.object({
    socket_mode: key(
      'File mode of the daemon\'s socket, node.sock. "0660" also grants access to the group of ' +
        "the data directory's owner, which needs search permission on that directory. " +
        'Administrative requests are then accepted only on admin.sock.',
      fields.socketMode(),
      '0600',
    ),
    ...gatewayKeys,
  }),
  console: consoleSchema,
  sign_on: signOnSchema,
  tariff: v.object({
    task: key('Fixed price per guest task started.', amount(), '0 cr'),
    core_hour: key('Price per core-hour.', amount(), '1 cr'),
    gib_hour: key('Price per GiB-hour of memory.', amount(), '0 cr'),
    gpu_hour: key('Price per GPU-hour.', amount(), '0 cr'),
    load_factor_max: key(
      'Factor by which prices are multiplied at full load. They rise with the load from the ' +
        'base rates of an idle site. 1 keeps prices constant.',
      fields.permille({ min: 1_000, max: 1_000_000 }),
      2,
    ),
  }),
  ...priceSections,
  guests: guestsSection,
  rentals: rentalsSection,
  market: v.object({
    window: key(
      'Time for which an auction for a job of this site collects bids.',
      fields.milliseconds({ min: 50, max: 600_000 }),
      '1s',
    ),
    bid_validity: key(
      'Time for which a bid of this site remains valid and reserves cores. Must be longer than ' +
        'window.',
      fields.seconds({ min: 1, max: daySeconds }),
      '30s',
      { advanced: true },
    ),
    award_within: key(
      'Time allowed for a host to respond to an award before its tasks are placed elsewhere.',
      fields.seconds({ min: 1, max: daySeconds }),
      '30s',
      { advanced: true },
    ),
    lease: key(
      "Minimum time without contact from a host before the tasks of this site's jobs are placed " +
        "again. It is longer for tasks that have run for long. The home's value applies, not " +
        "the host's. A shorter value does not shorten the leases that are already granted.",
      fields.seconds({ min: 10, max: 30 * daySeconds }),
      '10m',
    ),
    accept_within: key(
      "Contract term: time allowed for this site to respond to a host's final claim.",
      fields.seconds({ min: 10, max: 365 * daySeconds }),
      '1d',
      { advanced: true },
    ),
    interim: key(
      "Contract term: interval between a host's interim claims for running tasks.",
      fields.seconds({ min: 1, max: 30 * daySeconds }),
      '15m',
      { advanced: true },
    ),
    exposure: key(
      "Contract term: fraction of a tranche's cost that may be claimed but not yet accepted " +
        'before the host stops the tranche.',
      fields.permille({ min: 1, max: 1_000 }),
      0.5,
      { advanced: true },
    ),
    auto_accept: key(
      "Contract term: fraction of a tranche's cost that is accepted automatically if this site " +
        'does not respond within accept_within. 0 disables this.',
      fields.permille({ min: 0, max: 1_000 }),
      0,
      { advanced: true },
    ),
    arbiter: key(
      'Contract term: site whose ruling resolves a dispute. Without an arbiter, a dispute can ' +
        'be resolved only by agreement of both sites.',
      fields.siteNameOrNone(),
      '',
      { advanced: true },
    ),
    shortlist: key(
      'Number of sites invited to bid in one auction. For an array with more tasks than these ' +
        'sites have free slots, further sites with free slots are invited, up to 64 per round.',
      fields.integer({ min: 1, max: limits.shortlistSites }),
      8,
      { advanced: true },
    ),
    queue_ahead: key(
      'Number of array tasks that a bid may include beyond the free cores, as a fraction of ' +
        'all cores. These tasks are queued locally, so that a freed core is reused immediately. ' +
        'A single task may always be queued, unless this is 0.',
      fields.permille({ min: 0, max: 100_000 }),
      1,
      { advanced: true },
    ),
    bidder: key(
      "Absolute path of this site's pricing program. For each call for bids from another site, " +
        "it reads one line of JSON and responds with one (see 'gridnode help bidder'). If unset, " +
        'prices depend on the load.',
      fields.text('the absolute path of an executable', /^(\/[^\u0000]{1,4000})?$/),
      '',
      { example: '"/usr/local/libexec/gridnode-bidder"' },
    ),
    bidder_fallback: key(
      'Action to take when the pricing program does not respond to a call for bids. "refuse": ' +
        'do not bid. "posted": bid the price given by the tariff and the load.',
      fields.word('refuse', 'posted'),
      'refuse',
    ),
    offer_heartbeat: key(
      'Interval at which this site republishes an unchanged offer. In a larger federation the ' +
        'interval is at least 4 seconds per member beyond the tenth, up to 2 minutes, and at ' +
        'least half a second per member.',
      fields.milliseconds({ min: 2_000, max: 3_600_000 }),
      '30s',
      { advanced: true },
    ),
    offer_validity: key(
      "Time for which other sites treat this site's offer as valid. Must be longer than " +
        'offer_heartbeat. If the number of members extends the heartbeat interval, the validity ' +
        'is four times that interval.',
      fields.seconds({ min: 5, max: daySeconds }),
      '2m',
      { advanced: true },
    ),
  }),
  credit: v.object({
    default_limit: key(
      'Maximum amount that each approved site may owe this site. Jobs that would exceed it are ' +
        'not accepted. \'gridnode init\' sets it to "10000 cr".',
      amount(),
      '0 cr',
    ),
    require_approval: key(
      'Whether a new member that this site has not invited exchanges no jobs and gets no credit ' +
        "until an administrator runs 'gridnode sites federation approve'. If false, every member " +
        'whose sponsor is in good standing is approved, including those that already wait.',
      fields.flag(),
      true,
    ),
    limits: key(
      'Credit limits of individual sites. They override default_limit.',
      fields.tableOf('credit limits', bySite, amount()),
      {},
      { example: '"site-b.example" = "500 cr"' },
    ),
    allocations: key(
      'Maximum unpaid work at this site for the site allocations and shared projects of each ' +
        'authority; "0 cr" rejects them. "*" applies to all other authorities. Without an entry, ' +
        "the limit equals the authority's credit limit but is tracked separately.",
      fields.tableOf(
        'allocation limits',
        {
          ...bySite,
          expected: 'a site name or *',
          ok: (name: string): boolean => name === '*' || bySite.ok(name),
        },
        amount(),
      ),
      {},
      { example: '"site-b.example" = "5000 cr"' },
    ),
  }),
  ledger: v.object({
    listen: key(
      'Address on which to serve the ledger over HTTP, read-only and without authentication.',
      fields.listenAddress(),
      'off',
    ),
    retention: key(
      "Minimum age of the entries that 'gridnode billing ledger prune' may remove.",
      fields.seconds({ min: 0, max: 100 * yearSeconds }),
      '3650d',
    ),
    usage_records: key(
      'Whether to write usage records for guest work to usage/ in the data directory. Each ' +
        'record is written once; the consumer must delete it after reading.',
      fields.flag(),
      false,
    ),
  }),
  billing: billingSchema,
  metrics: v.object({
    listen: key(
      'Address on which to serve /metrics for Prometheus, /healthz and /readyz.',
      fields.listenAddress(),
      'off',
    ),
    token_file: key(
      'File whose first line clients must send as a bearer token. If unset, no authentication ' +
        'is required.',
      fields.text('an absolute path', /^(\/[^\u0000]{1,4000})?$/),
      '',
      { example: '"/etc/gridnode/metrics.token"' },
    ),
    peers: key(
      'Maximum number of other sites with their own time series, selected by trade volume. The ' +
        'remaining sites are aggregated.',
      fields.integer({ min: 0, max: 256 }),
      64,
    ),
  }),
  attributes: requiredKey(
    'Attributes that this site advertises, for use in requirements such as arch == "x86_64". ' +
      'Expressions recognize os, os_version, arch, cpu_model, interconnect and software_NAME. ' +
      'Set sandbox and connectivity_out if the scheduler isolates tasks in ways that the daemon ' +
      'cannot detect. With connectivity_out = "true", the site accepts jobs with --network=allow. ' +
      "'gridnode sites SITE' lists all attributes.",
    fields.tableOf(
      'attributes',
      {
        expected: 'a name of a-z, 0-9 and _ that is not a built-in attribute',
        ok: (name) => /^[a-z][a-z0-9_]{0,63}$/.test(name) && !reservedAttributes.has(name),
        max: limits.attributesPerOffer - detectedAttributesMax,
      },
      fields.attributeValue(),
    ),
    { example: 'arch = "x86_64"' },
  ),
  accounts: accountsSchema,
  operators: requiredKey(
    'Names and user keys of the operators, who may control all jobs of this site from any site ' +
      '(--operator).',
    fields.tableOf(
      'operators',
      {
        expected: 'a name of letters, digits and . _ -',
        ok: (name) => /^[A-Za-z0-9._-]{1,64}$/.test(name),
        max: 1_024,
      },
      fields.text('a user key of 64 hexadecimal digits', /^[0-9a-f]{64}$/),
    ),
    { example: `ada = "${'5f3c'.repeat(16)}"` },
  ),
  staging: v.object({
    directory: optionalKey(
      'Directory for all bulk data: stored inputs and results, the data cache and running jobs. ' +
        'After a change, the next start moves the data. Its parent must exist.',
      fields.text('an absolute path', /^\/[^\u0000]{1,4000}$/),
      { otherwise: 'the data directory', example: '"/scratch/gridnode"' },
    ),
    jobs: key(
      'Directory for running jobs, either relative to staging.directory or absolute, such as ' +
        '"/shared/gridnode". On a cluster it must be available under the same path on all ' +
        'compute nodes.',
      fields.text('a directory', /^[^\u0000]{1,4000}$/),
      'spool',
    ),
    spool_max: key(
      'Maximum disk space for inputs and results in chunks/. A fixed size also limits the inputs of ' +
        'one job, and half of it the results of one task. New sites have "auto", which is the available disk space.',
      fields.diskLimit(2 ** 20),
      '20GiB',
    ),
    share_max: key(
      'Maximum size of the files that submission selects for a job. Users override it with ' +
        '$GRIDNODE_SHARE_BYTES. New sites have "auto", which is spool_max for the inputs that a ' +
        'job names, and 4 to 32 GiB for other files.',
      fields.diskLimit(2 ** 10),
      '4GiB',
    ),
    keep_results: key(
      'Time for which finished jobs and their results are retained. Results that are not copied ' +
        'back or fetched yet stay longer. A host retains the results of ' +
        'guest jobs for this long if their home site is unreachable.',
      fields.seconds({ min: 60, max: 10 * yearSeconds }),
      '30d',
    ),
  }),
  ...dataSections,
  ...queuesSections,
  notify: notifySchema,
  ...usersSections,
  platform: platformSchema,
  failover: failoverSchema,
  limits: v.object({
    jobs_open: key(
      'Maximum number of open jobs of all users of this site. One user can take at most nine ' +
        'tenths of what the others leave.',
      fields.integer({ min: 1, max: limits.jobsOpenMax }),
      limits.jobsOpen,
    ),
    default_budget: key(
      'Maximum budget of a job submitted without --budget. Up to this amount, the budget ' +
        "covers the full walltime of all tasks at the published prices. 'gridnode init' sets it " +
        'to "5000 cr".',
      amount(),
      '100 cr',
    ),
    api_connections: key(
      "Maximum number of concurrent connections to the daemon's socket. If the socket is " +
        'shared, a user gets at most half of what the others leave.',
      fields.integer({ min: 4, max: 10_000 }),
      2_048,
    ),
    console_connections: key(
      'Maximum number of concurrent connections to the web console. An open page uses one or ' +
        'two. A user gets at most half of what the others leave.',
      fields.integer({ min: 4, max: 10_000 }),
      2_048,
    ),
  }),
  log: v.object({
    level: key(
      'Minimum severity of logged messages.',
      fields.word('debug', 'info', 'warn', 'error'),
      'info',
    ),
    lines_per_second: key(
      'Maximum number of log lines per second. Excess lines are counted and dropped.',
      fields.integer({ min: 1, max: 100_000 }),
      200,
    ),
  }),
}

export function schemaFor(kind: unknown, machine: Machine) {
  const scheduler = schedulerSchema(kind, machine)
  const optional = <S extends v.GenericSchema>(schema: S) => v.optional(schema, {} as never)
  return v.object({
    site: optional(sections.site),
    network: optional(sections.network),
    api: optional(sections.api),
    console: optional(sections.console),
    sign_on: optional(sections.sign_on),
    scheduler: optional(scheduler as v.GenericSchema<unknown, SchedulerRead>),
    tariff: optional(sections.tariff),
    price: optional(sections.price),
    guests: optional(sections.guests),
    rentals: optional(sections.rentals),
    market: optional(sections.market),
    credit: optional(sections.credit),
    ledger: optional(sections.ledger),
    billing: optional(sections.billing),
    metrics: optional(sections.metrics),
    attributes: optional(sections.attributes),
    accounts: optional(sections.accounts),
    operators: optional(sections.operators),
    staging: optional(sections.staging),
    data: optional(sections.data),
    dataset: optional(sections.dataset),
    queues: optional(sections.queues),
    queue: optional(sections.queue),
    notify: optional(sections.notify),
    users: optional(sections.users),
    user: optional(sections.user),
    project: optional(sections.project),
    platform: optional(sections.platform),
    failover: optional(sections.failover),
    limits: optional(sections.limits),
    log: optional(sections.log),
  })
}

export type ConfigRead = v.InferOutput<ReturnType<typeof schemaFor>>

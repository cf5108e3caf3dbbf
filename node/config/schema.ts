// The one table of config keys: a schema for each section, with the meaning, default and bounds of
// each key. The reader, the file that init writes and the reference are made from it.
//
// config.ts gives the values that were read to the program. changes.ts says which keys count at
// once after `gridnode reload`. docs/CONTRIBUTING.md lists what a new key needs.

import * as v from 'valibot'
import { parseSiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { microcreditsMax, type Microcredits } from '../../protocol/base/units.ts'
import {
  accountPattern,
  parseExportRule,
  parseMapRule,
} from '../../protocol/rules/jobs/users/account-map.ts'
import { billingSchema } from './billing.ts'
import { consoleSchema } from './console.ts'
import * as fields from './fields.ts'
import { key, openKey, wanted, type Machine } from './fields.ts'
import { notifySchema } from './notify.ts'
import { guestsSection, priceSections } from './prices.ts'
import { queuesSections, timeZoneKey } from './queues.ts'
import { schedulerSchema, type SchedulerRead } from './scheduler.ts'
import { usersSections } from './users.ts'

const daySeconds = 86_400
const yearSeconds = 366 * daySeconds
const tebibyte = 2 ** 40
const amount = (): fields.Field<Microcredits> => fields.credits(microcreditsMax)

/** Names that a cluster's own figures have in requirements expressions. */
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

function parseAccount(text: string): Outcome<string, { readonly detail: string }> {
  if (accountPattern.test(text) && text !== 'root') return ok(text)
  return refuse({ detail: `expected an account other than root, got ${JSON.stringify(text)}` })
}

/** How many a node may find out by itself, beside those of the config. */
const attributesFoundMax = 16

/** Keys that are names of sites. */
const bySite = {
  expected: 'the name of a site',
  ok: (name: string): boolean => parseSiteName(name) !== undefined,
  max: limits.sitesMax,
}

/** The sections that do not depend on the scheduler; a key is told of here and nowhere else. */
export const sections = {
  site: v.object({
    name: wanted(
      'The name by which the federation knows this site. It is in everything that the site ' +
        'signs, so it never changes.',
      fields.siteName(),
    ),
    time_zone: timeZoneKey,
  }),
  network: v.object({
    listen: wanted(
      'Where other sites can connect to this one, as multiaddrs.',
      fields.addresses('listen'),
    ),
    announce: key(
      'What to tell the other sites instead, if they reach this one by another name or address.',
      fields.addresses('announce'),
      [],
      { otherwise: 'the addresses of this machine' },
    ),
    peers: key(
      'Where to look for a member beside the addresses that it has told, when those are not ' +
        'right any more.',
      fields.tableOf('peers', bySite, fields.addresses('announce')),
      {},
      { example: '"site-b.example" = ["/ip4/192.0.2.7/tcp/7700"]' },
    ),
  }),
  api: v.object({
    socket_mode: key(
      'Who may use this node through its socket, node.sock. With "0660" also the group of the ' +
        "data directory's owner, which must be able to pass through that directory. What is for " +
        'the administrator alone is then taken only at admin.sock.',
      fields.socketMode(),
      '0600',
    ),
  }),
  console: consoleSchema,
  tariff: v.object({
    task: key('What a task of another site pays for its start.', amount(), '0 cr'),
    core_hour: key('What it pays for an hour of a core.', amount(), '1 cr'),
    gib_hour: key('What it pays for an hour of a GiB of memory.', amount(), '0 cr'),
    gpu_hour: key('What it pays for an hour of a graphics processor.', amount(), '0 cr'),
    load_factor_max: key(
      'Prices rise with the load, from the above when idle to so many times that when full. 1: ' +
        'flat.',
      fields.permille({ min: 1_000, max: 1_000_000 }),
      2,
    ),
  }),
  ...priceSections,
  guests: guestsSection,
  market: v.object({
    window: key(
      'How long an auction for a job of this site collects bids.',
      fields.milliseconds({ min: 50, max: 600_000 }),
      '1s',
    ),
    bid_validity: key(
      'How long a bid of this site stands and keeps cores free. Longer than the window.',
      fields.seconds({ min: 1, max: daySeconds }),
      '30s',
    ),
    award_within: key(
      'How long a host may take to answer an award before its tasks go elsewhere.',
      fields.seconds({ min: 1, max: daySeconds }),
      '30s',
    ),
    lease: key(
      'How long a host may be silent before its tasks are placed again.',
      fields.seconds({ min: 10, max: 30 * daySeconds }),
      '10m',
    ),
    accept_within: key(
      "In contracts: how long a host's final claim may wait for this site's answer.",
      fields.seconds({ min: 10, max: 365 * daySeconds }),
      '1d',
    ),
    interim: key(
      'In contracts: how often a host claims for tasks that still run.',
      fields.seconds({ min: 1, max: 30 * daySeconds }),
      '15m',
    ),
    exposure: key(
      "In contracts: which part of a tranche's cost may be claimed and not accepted before the " +
        'host stops it.',
      fields.permille({ min: 1, max: 1_000 }),
      0.5,
    ),
    auto_accept: key(
      "In contracts: which part of a tranche's cost counts as accepted if this site stays silent " +
        'for longer than accept_within. 0: nothing.',
      fields.permille({ min: 0, max: 1_000 }),
      0,
    ),
    arbiter: key(
      'In contracts: the site whose ruling ends a dispute. Without one only the two sites ' +
        'together can end it.',
      fields.siteOrNobody(),
      '',
    ),
    shortlist: key(
      'How many sites are asked in one auction.',
      fields.integer({ min: 1, max: limits.shortlistSites }),
      8,
    ),
    queue_ahead: key(
      'How many tasks of an array a bid takes beyond the free cores, as a fraction of all cores. ' +
        'They wait here, so that a core that becomes free has work at once. A single task may ' +
        'always wait, unless this is 0.',
      fields.permille({ min: 0, max: 100_000 }),
      1,
    ),
    bidder: key(
      "The absolute path of this site's own program for prices. It gets a line of JSON for each " +
        'call of another site and answers with one (gridnode help bidder). Without it the load ' +
        'decides.',
      fields.text('the absolute path of a program that can be run', /^(\/[^\u0000]{1,4000})?$/),
      '',
    ),
    bidder_fails: key(
      'What becomes of a call when that program does not answer: "refuse" takes no work, ' +
        '"posted" takes it at the price of the tariff and the load.',
      fields.word('refuse', 'posted'),
      'refuse',
    ),
    offer_heartbeat: key(
      'How often this site publishes its offer when nothing has changed. With more than 60 ' +
        'members it is half a second for each member.',
      fields.milliseconds({ min: 2_000, max: 3_600_000 }),
      '30s',
    ),
    offer_validity: key(
      'How long others believe the offer. Longer than the heartbeat; four times a heartbeat that ' +
        'the number of members has made longer.',
      fields.seconds({ min: 5, max: daySeconds }),
      '2m',
    ),
  }),
  credit: v.object({
    default_limit: key(
      "How much each other site may owe this one. Nobody's jobs run here beyond it. 'gridnode " +
        'init\' sets it to "10000 cr".',
      amount(),
      '0 cr',
    ),
    limits: key(
      'The limits of single sites.',
      fields.tableOf('credit limits', bySite, amount()),
      {},
      { example: '"site-b.example" = "500 cr"' },
    ),
    allocations: key(
      'For each authority, how much unpaid work its allocations and shared projects may have ' +
        'here; "0 cr" refuses them. "*" applies to all other authorities. Without an entry the ' +
        "limit equals the authority's credit limit, and is counted separately from it.",
      fields.tableOf(
        'allocation limits',
        {
          ...bySite,
          expected: 'the name of a site, or *',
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
      'Where to serve the ledger over HTTP, read-only, for whoever can reach it.',
      fields.listenAddress(),
      'off',
    ),
    retention: key(
      "How old entries must be before 'gridnode ledger prune' may drop them.",
      fields.seconds({ min: 0, max: 100 * yearSeconds }),
      '3650d',
    ),
    usage_records: key(
      'Whether to write an OGF usage record for all that ran here for another site, each once, ' +
        'into usage/ in the data directory. Whoever has read one deletes it.',
      fields.flag(),
      false,
    ),
  }),
  billing: billingSchema,
  metrics: v.object({
    listen: key(
      'Where to serve /metrics for Prometheus, and /healthz and /readyz.',
      fields.listenAddress(),
      'off',
    ),
    token_file: key(
      'A file whose first line callers must send as a bearer token. Without it everybody is ' +
        'answered who reaches the port.',
      fields.text('an absolute path', /^(\/[^\u0000]{1,4000})?$/),
      '',
    ),
    peers: key(
      'How many other sites have figures of their own, those with most trade first. The others ' +
        'are summed up.',
      fields.integer({ min: 0, max: 256 }),
      64,
    ),
  }),
  attributes: wanted(
    'What this site says about itself, for requirements such as arch == "x86_64". Expressions ' +
      'know os, os_version, arch, cpu_model, interconnect and software_NAME, and, where the ' +
      'scheduler keeps tasks in more than the node knows of, sandbox and connectivity_out. ' +
      "'gridnode offers SITE' shows all.",
    fields.tableOf(
      'attributes',
      {
        expected: "a name of a-z, 0-9 and _ that is not one of the cluster's own figures",
        ok: (name) => /^[a-z][a-z0-9_]{0,63}$/.test(name) && !reservedAttributes.has(name),
        max: limits.attributesPerOffer - attributesFoundMax,
      },
      fields.attributeValue(),
    ),
    { example: 'arch = "x86_64"' },
  ),
  accounts: v.object({
    map: key(
      'Under which local account a job runs, by the first rule that matches, such as ' +
        '"a.example ada * = grid_ada". On the right stands an account, {user} for the same name, ' +
        'pool for one of the pool, or none. Without rules all jobs run under the account of the ' +
        'node. Capitals in the name of a project do not matter.',
      fields.lines('rules HOME USER PROJECT = ACCOUNT', parseMapRule),
      [],
    ),
    shared: openKey(
      "Whether tasks may run under the daemon's account without a sandbox, where they can read " +
        "the site's keys and other tasks. With false, such a site takes no guest jobs, and no " +
        'jobs at all if its socket is shared. scheduler.sandbox = "none" counts as true. ' +
        "'gridnode init' sets false.",
      fields.flag(),
      { otherwise: 'they may, and health warns', example: 'true' },
    ),
    pool: key(
      'Accounts that pool gives to one owner at a time.',
      fields.lines('names of accounts', parseAccount),
      [],
    ),
    export: key(
      'Whose jobs of this site may go where, by the first rule that matches. On the right stands ' +
        'a site, * or none.',
      fields.lines('rules USER PROJECT = SITE', parseExportRule),
      ['* * = *'],
    ),
  }),
  operators: wanted(
    'Names and user keys of those who may control all jobs of this site from any node ' +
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
    jobs: key(
      'Where jobs lie while they run: in the data directory, or elsewhere, such as ' +
        '"/shared/gridnode". The compute nodes of a cluster must see it under the same path.',
      fields.text('a directory', /^[^\u0000]{1,4000}$/),
      'spool',
    ),
    spool_max: key(
      'The most that inputs and results may take in chunks/. The results of one task may take ' +
        'half of it.',
      fields.bytes({ min: 2 ** 20, max: 1_024 * tebibyte }),
      '20GiB',
    ),
    keep_results: key(
      'How long results of another site wait here when that site cannot be reached.',
      fields.seconds({ min: 60, max: 10 * yearSeconds }),
      '30d',
    ),
  }),
  ...queuesSections,
  notify: notifySchema,
  ...usersSections,
  limits: v.object({
    jobs_open: key(
      "How many jobs of this site's users may be open at once.",
      fields.integer({ min: 1, max: limits.jobsOpen }),
      limits.jobsOpen,
    ),
    default_budget: key(
      'The largest budget that a job gets without --budget. Up to this amount, the budget covers ' +
        'the full walltime of all tasks at the published prices. ' +
        '\'gridnode init\' sets it to "5000 cr".',
      amount(),
      '100 cr',
    ),
    api_connections: key(
      'How many connections the socket takes at once.',
      fields.integer({ min: 4, max: 10_000 }),
      256,
    ),
    console_connections: key(
      'How many connections the web console takes at once. An open page has one or two.',
      fields.integer({ min: 4, max: 10_000 }),
      64,
    ),
  }),
  log: v.object({
    level: key(
      'The least important lines that are logged.',
      fields.word('debug', 'info', 'warn', 'error'),
      'info',
    ),
    lines_per_second: key(
      'Lines beyond so many a second are counted and left out.',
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
    scheduler: optional(scheduler as v.GenericSchema<unknown, SchedulerRead>),
    tariff: optional(sections.tariff),
    price: optional(sections.price),
    guests: optional(sections.guests),
    market: optional(sections.market),
    credit: optional(sections.credit),
    ledger: optional(sections.ledger),
    billing: optional(sections.billing),
    metrics: optional(sections.metrics),
    attributes: optional(sections.attributes),
    accounts: optional(sections.accounts),
    operators: optional(sections.operators),
    staging: optional(sections.staging),
    queues: optional(sections.queues),
    queue: optional(sections.queue),
    notify: optional(sections.notify),
    people: optional(sections.people),
    person: optional(sections.person),
    project: optional(sections.project),
    limits: optional(sections.limits),
    log: optional(sections.log),
  })
}

export type ConfigRead = v.InferOutput<ReturnType<typeof schemaFor>>

// Lists the sites, users, groups, projects, accounts and partitions that a config refers to. Pure.
//
// The users and projects of other sites are omitted, because only those sites know them.

import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { namedAccounts, type MapRule } from '../../../protocol/rules/jobs/users/account-map.ts'
import { optionIn } from '../../scheduler/slurm/commands.ts'
import type { Config } from '../config.ts'

export type NameKind =
  | 'site'
  | 'user'
  | 'group'
  | 'project'
  | 'job account'
  | 'scheduler account'
  | 'partition'
  | 'queue'

export interface Reference {
  readonly kind: NameKind
  readonly key: string
  readonly name: string
}

export function referencesOf(config: Config): Reference[] {
  const all = [
    ...siteReferences(config),
    ...userReferences(config),
    ...ruleReferences(config),
    ...slurmReferences(config),
    ...queueReferences(config),
  ]
  return [...new Map(all.map((one) => [`${one.kind} ${one.key} ${one.name}`, one])).values()]
}

function named(kind: NameKind, key: string, names: Iterable<string> = []): Reference[] {
  return [...names]
    .filter((name) => name !== '' && name !== '*')
    .map((name) => ({ kind, key, name }))
}

function* siteReferences(config: Config): Iterable<Reference> {
  const { network, credit, market, billing, prices, data } = config
  yield* named('site', 'credit.limits', credit.limits.keys())
  yield* named('site', 'credit.allocations', credit.allocations?.keys())
  yield* named('site', 'network.peers', network.peers.keys())
  yield* named('site', 'network.via', network.via)
  yield* named('site', 'market.arbiter', [market.arbiter ?? ''])
  yield* named('site', 'billing.addresses', Object.keys(billing.addresses))
  for (const { name, homes } of prices.rows) yield* named('site', `price.${name}.homes`, homes)
  for (const [name, { homes }] of data.datasets)
    yield* named('site', `dataset.${name}.homes`, homes)
}

export function memberReferences(site: string, key: string, all: readonly string[]): Reference[] {
  return all.flatMap((entry) => {
    if (entry.startsWith('%')) return named('group', key, [entry.slice(1)])
    const [, project] = /^-?project:(.*)$/.exec(entry) ?? []
    if (project !== undefined) return named('project', key, [project])
    const [, user = '', home = site] = /^-?([\w.-]+)(?:@(.*))?$/.exec(entry) ?? []
    return home === site ? named('user', key, [user]) : named('site', key, [home])
  })
}

function* userReferences({ site, people, queues, signOn }: Config): Iterable<Reference> {
  const entries = (key: string, all: readonly string[]): Reference[] =>
    memberReferences(site.name, key, all)
  yield* named('user', 'user.NAME', people?.people.keys())
  for (const [name, project] of people?.projects ?? []) {
    yield* named('site', `project.${name}.authority`, [project.of ?? ''])
    yield* entries(`project.${name}.members`, project.people)
  }
  yield* named('user', 'queues.user_priority', queues?.owners.keys())
  for (const { name, access } of queues?.queues ?? [])
    yield* entries(`queue.${name}.access`, access)
  for (const role of ['users', 'admins', 'auditors'] as const) {
    yield* entries(`sign_on.${role}`, signOn[role])
  }
}

function* ruleReferences({ site, accounts, billing }: Config): Iterable<Reference> {
  const owners = (key: string, rules: readonly MapRule[]): Reference[] =>
    rules.flatMap(({ home, user, project }) =>
      home === site.name || home === '*'
        ? [...named('user', key, [user]), ...named('project', key, [project])]
        : named('site', key, [home]),
    )
  yield* owners('accounts.map', accounts.map)
  yield* owners('billing.scheduler_accounts', billing.schedulerAccounts)
  for (const rule of accounts.export) {
    yield* named('user', 'accounts.export', [rule.user])
    yield* named('project', 'accounts.export', [rule.project])
    if (rule.site !== 'none') yield* named('site', 'accounts.export', [rule.site])
  }
  const pool = new Set(accounts.pool)
  for (const name of namedAccounts(accounts)) {
    yield* named('job account', pool.has(name) ? 'accounts.pool' : 'accounts.map', [name])
  }
}

function* slurmReferences({ scheduler, prices, billing }: Config): Iterable<Reference> {
  if (scheduler.kind !== 'slurm') return
  const argument = (long: string, short: string): string[] | undefined =>
    optionIn(scheduler.extraArguments, long, short)?.split(',')
  yield* named('partition', 'scheduler.partition', scheduler.partition?.split(','))
  yield* named('partition', 'scheduler.arguments', argument('partition', 'p'))
  for (const { queue, account } of scheduler.routes) {
    yield* named('partition', 'scheduler.routes', queue?.split(','))
    yield* named('scheduler account', 'scheduler.routes', [account ?? ''])
  }
  for (const { name, queue = '' } of prices.rows) {
    yield* named('partition', `price.${name}.queue`, [queue])
  }
  yield* named('scheduler account', 'scheduler.arguments', argument('account', 'A'))
  for (const { account } of billing.schedulerAccounts) {
    if (account === 'none' || account.includes('{')) continue
    yield* named('scheduler account', 'billing.scheduler_accounts', [account])
  }
}

function* queueReferences({ scheduler, prices }: Config): Iterable<Reference> {
  if (!('driver' in scheduler) || !traitsOf(scheduler.kind).hasQueues) return
  // A queue at a host or another server is not in the scheduler's list.
  const plain = (queues = ''): string[] => queues.split(',').filter((one) => /^[\w.-]+$/.test(one))
  if ('queue' in scheduler.driver)
    yield* named('queue', 'scheduler.queue', plain(scheduler.driver.queue))
  if ('routes' in scheduler.driver) {
    for (const { queue } of scheduler.driver.routes ?? [])
      yield* named('queue', 'scheduler.routes', plain(queue))
  }
  for (const { name, queue } of prices.rows)
    yield* named('queue', `price.${name}.queue`, plain(queue))
}

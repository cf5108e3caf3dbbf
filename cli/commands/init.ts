// `gridnode init`: creates the data directory of a new site, with its keys and configuration.

import { parseBytes } from '../../protocol/base/units.ts'
import {
  hasOwnNodes,
  schedulerKinds,
  type SchedulerKind,
} from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { accountPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import { slurmAliases } from '../../protocol/scripts/options/table/resources.ts'
import type { Arguments } from '../base/arguments.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'

export const init: Command = {
  usage: ['[options] --found FEDERATION SITE', '[options] SITE'],
  about:
    'Creates the data directory of a site, with private keys and a short configuration ' +
    'file. With --found, it also creates the ledger of a new federation; otherwise, use ' +
    "'gridnode join' to join an existing one. The batch scheduler and environment modules are " +
    'detected and configured automatically. A directory that is not empty is never modified. ' +
    'SITE is a name such as cluster.department.example.',
  options: {
    found: { kind: 'value', value: 'NAME', help: 'create a new federation with this name' },
    scheduler: {
      kind: 'value',
      value: 'KIND',
      help: `${schedulerKinds.join(', ')} (default: detect); with none, the site only submits jobs`,
    },
    listen: {
      kind: 'list',
      value: 'ADDRESS',
      help:
        'listen address, or none to only connect outward (repeatable; ' +
        'default: all addresses, port 7700)',
    },
    cores: {
      kind: 'value',
      value: 'N',
      aliases: [slurmAliases.cpus],
      help: 'embedded: cores to offer (default: all)',
    },
    memory: {
      kind: 'value',
      value: 'SIZE',
      aliases: [slurmAliases.mem],
      help: 'embedded: memory to offer (default: 3/4)',
    },
    'job-accounts': {
      kind: 'value',
      value: 'NAMES',
      help: 'comma-separated accounts that run tasks; each user is mapped to one',
    },
    set: { kind: 'list', value: 'KEY=VALUE', help: 'set a configuration key (repeatable)' },
  },
  examples: [
    ['gridnode init --found physics a.physics.example', 'create the first site of a federation'],
    [
      'gridnode init --job-accounts grid1,grid2 --set staging.jobs=/shared/grid b.physics.example',
      'create a site for a cluster with a shared file system',
    ],
    [
      'gridnode init --scheduler none --listen none shop.example',
      'create a site that only submits jobs and opens no port',
    ],
    ['gridnode init --set market.window=200ms c.example', 'set an additional configuration key'],
  ],
  run: runInit,
}

async function runInit(context: Context): Promise<number> {
  const { args, directory } = context
  const [site, ...more] = args.words
  if (site === undefined || more.length > 0) {
    throw usageFailure(
      "expected one site name, such as cluster.department.example. Use 'gridnode init --found " +
        "NAME SITE' for the first site of a federation, and 'gridnode init SITE' for a site that " +
        'will join one.',
    )
  }
  const enroll = await import('../../node/site/enroll.ts')
  const created = await enroll.init({ directory, site, ...configOptions(args) })
  const next =
    created.federation === undefined
      ? [`${context.suggest('join', 'TOKEN')}   with a token from a member (gridnode admin invite)`]
      : []
  next.push(context.suggest('start'))
  if (created.federation !== undefined) {
    next.push(`${context.suggest('invite')}   to create a token for another site`)
  }
  const name = args.value('found')
  const founded = name === undefined ? '' : `\nfederation ${name} founded`
  const lines = [
    `site ${created.site} created in ${created.directory}${founded}`,
    `configuration: ${created.configPath}`,
    ...created.notes.map((note) => `note: ${note}`),
    `next:\n${next.map((line) => `  ${line}`).join('\n')}`,
  ]
  return printResult(context, created, () => `${lines.join('\n')}\n`)
}

/**
 * Converts a value to TOML, because the shell removes the quotes in `--set market.window="200ms"`.
 */
function tomlOf(value: string): string {
  const isToml = /^(["'[{].*|true|false|[+-]?(0|[1-9][0-9_]*)(\.[0-9]+)?)$/.test(value)
  return isToml ? value : JSON.stringify(value)
}

function accountKeys(list: string | undefined): (readonly [string, string])[] {
  if (list === undefined) return []
  const names = [...new Set(list.split(','))]
  if (names.some((name) => !accountPattern.test(name) || /^(root|pool|none)$/.test(name))) {
    throw usageFailure(`--job-accounts: expected account names such as grid1,grid2, got '${list}'`)
  }
  return names.length === 1
    ? [['accounts.map', `["* * * = ${names[0]}"]`]]
    : [
        ['accounts.map', '["* * * = pool"]'],
        ['accounts.pool', JSON.stringify(names)],
      ]
}

interface ConfigOptions {
  readonly found?: string
  readonly scheduler?: SchedulerKind
  readonly look?: boolean
  readonly listen?: readonly string[]
  readonly cores?: number
  readonly memoryBytes?: number
  readonly set?: Readonly<Record<string, string>>
}

/** Returns the options that go into the configuration. They are validated when it is written. */
function configOptions(args: Arguments): ConfigOptions {
  const found = args.value('found')
  const named = args.value('scheduler')
  const scheduler = schedulerKinds.find((kind) => kind === named)
  if (named !== undefined && scheduler === undefined) {
    throw usageFailure(`--scheduler: expected one of ${schedulerKinds.join(', ')}, got '${named}'`)
  }
  const cores = args.value('cores')
  if (cores !== undefined && !/^[1-9][0-9]{0,5}$/.test(cores)) {
    throw usageFailure(`--cores: expected a number of cores, got '${cores}'`)
  }
  const memory = args.value('memory')
  const memoryBytes = memory === undefined ? undefined : parseBytes(memory)
  if (memory !== undefined && memoryBytes === undefined) {
    throw usageFailure(`--memory: expected a size with a unit, such as 4GiB, got '${memory}'`)
  }
  const given = args.list('set').map((text) => {
    const at = text.indexOf('=')
    if (at < 1) throw usageFailure('--set: expected KEY=VALUE such as market.window=200ms')
    return [text.slice(0, at).trim(), tomlOf(text.slice(at + 1).trim())] as const
  })
  const set = [...accountKeys(args.value('job-accounts')), ...given]
  const listen = args.list('listen')
  if (listen.includes('none') && listen.length > 1) {
    throw usageFailure('--listen none cannot be combined with an address')
  }
  const forTasks = ['cores', 'memory', 'job-accounts'].find((one) => args.value(one) !== undefined)
  if (scheduler !== undefined && !hasOwnNodes(scheduler) && forTasks !== undefined) {
    throw usageFailure(`--${forTasks}: a site with --scheduler ${scheduler} runs no tasks`)
  }
  // --cores or --memory implies the embedded scheduler.
  const machine = scheduler === undefined && (cores !== undefined || memoryBytes !== undefined)
  return {
    ...(machine ? { scheduler: 'embedded' } : { look: true }),
    ...(found === undefined ? {} : { found }),
    ...(scheduler === undefined ? {} : { scheduler }),
    ...(listen.length === 0 ? {} : { listen: listen.filter((one) => one !== 'none') }),
    ...(cores === undefined ? {} : { cores: Number(cores) }),
    ...(memoryBytes === undefined ? {} : { memoryBytes }),
    ...(set.length === 0 ? {} : { set: Object.fromEntries(set) }),
  }
}

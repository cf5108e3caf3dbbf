// `gridnode init`: creates the data directory of a new site, with its keys and configuration.

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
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
import { hasConfig } from '../base/site-selection.ts'
import {
  admissionText,
  loadEnroll,
  readToken,
  redeem,
  tunnelUrl,
  type Initialized,
  type JoinResult,
} from './join.ts'

export const init: Command = {
  usage: [
    '[options] [--found NAME | --join FILE] SITE',
    '[options] [--found NAME | --join FILE] --config FILE',
  ],
  about:
    'Creates the data directory of a site, with private keys, and founds or joins a federation. ' +
    'SITE is a name such as cluster.department.example. init detects the batch scheduler and ' +
    'writes a configuration file, unless you provide one with --config or as gridnode.toml ' +
    'in the otherwise empty data directory.',
  options: {
    config: {
      kind: 'value',
      value: 'FILE',
      help: 'link to this configuration, which names the site',
    },
    found: { kind: 'value', value: 'NAME', help: 'create a new federation with this name' },
    join: { kind: 'value', value: 'FILE', help: 'join with the token in FILE (-: standard input)' },
    personal: {
      kind: 'value',
      value: 'SITES',
      help: 'run only your own jobs, from these comma-separated sites; the first founds the federation',
    },
    via: { kind: 'value', value: 'URL', help: "with --join: connect through the member's tunnel" },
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
    [
      'gridnode init --personal alpha,beta beta',
      "create one of your own sites, without root, for 'gridnode sites connect'",
    ],
    [
      'gridnode init --config /etc/gridnode/gridnode.toml --join token',
      'create a site from a deployed file, and join a federation',
    ],
  ],
  notes:
    'The command can be repeated, also while the daemon runs. It does only what remains, and ' +
    'rejects arguments that contradict the site; --json reports "changed". If root runs it on a ' +
    'directory that another account owns, it runs as that account.',
  run: runInit,
}

async function runInit(context: Context): Promise<number> {
  const { args, directory, terminal } = context
  const [site, ...more] = args.words
  const config = args.value('config')
  const isNamed = (site ?? config) !== undefined || hasConfig(directory)
  if (!isNamed || more.length > 0) {
    throw usageFailure(
      "expected one site name, such as cluster.department.example, or --config FILE. Use 'gridnode " +
        "init --found NAME SITE' for the first site of a federation, and 'gridnode init SITE' for a " +
        'site that will join one.',
    )
  }
  const options = {
    directory,
    ...(await withPersonal(context, configOptions(args))),
    ...(site !== undefined && { site }),
    ...(config !== undefined && { config: resolve(terminal.cwd, config) }),
  }
  const via = tunnelUrl(args.value('via'))
  const source = tokenSource(context)
  // Only root may be able to read the token.
  const token = source === 0 || (source && existsSync(source)) ? readToken(source) : undefined
  const enroll = await loadEnroll()
  const { becomeOwner } = await import('../../node/site/enrollment/directory-owner.ts')
  const owner = becomeOwner(directory)
  if (token !== undefined) enroll.parseToken(token)
  else if (source !== undefined) {
    // A used token may have been deleted.
    const { membershipOf } = await import('../../node/site/enrollment/existing-site.ts')
    if (!(await membershipOf(directory)))
      throw usageFailure(`--join: cannot find the token file ${source}`)
  }
  let made = await enroll.init(options)
  if (made.created && owner !== undefined) {
    made = {
      ...made,
      notes: [`The daemon must run as ${owner}, the owner of the directory.`, ...made.notes],
    }
  }
  let joined: JoinResult | undefined
  try {
    if (token !== undefined) joined = await redeem(context, { token, via })
  } catch (error) {
    // A repetition does not print the notes.
    if (made.changed && !context.json) await terminal.out.write(siteText(context, made))
    throw error
  }
  const result = { ...made, ...joined, changed: made.changed || joined?.changed === true }
  const admission = joined?.changed ? `${admissionText(joined)}\n` : ''
  const hasNext = made.created || admission !== '' || result.federation === undefined
  return printResult(
    context,
    result,
    () => siteText(context, result) + admission + (hasNext ? nextText(context, result) : ''),
  )
}

/** Returns the path of the token file, or 0 for standard input. */
function tokenSource({ args, terminal }: Context): string | 0 | undefined {
  const file = args.value('join')
  if (file === undefined) {
    if (args.value('via') !== undefined) throw usageFailure('--via requires --join')
    return undefined
  }
  if (args.value('found') !== undefined)
    throw usageFailure('--found cannot be combined with --join')
  // An error about a missing file would print the token.
  if (file.includes('gridnode-join-v1.'))
    throw usageFailure('--join: expected a file that contains the token, or - for standard input')
  return file === '-' ? 0 : resolve(terminal.cwd, file)
}

function siteText({ args }: Context, made: Initialized): string {
  const { site, directory, created, changed, federationName } = made
  const state = created ? 'created' : changed ? 'updated' : 'already exists'
  const isFounded = created && args.value('found') !== undefined
  const lines = [
    `site ${site} ${state} in ${directory}${changed ? '' : '; nothing was changed'}`,
    ...(isFounded ? [`federation ${federationName} founded`] : []),
    ...(!created && federationName !== undefined ? [`federation: ${federationName}`] : []),
    `configuration: ${made.configPath}`,
    ...made.notes.map((note) => `note: ${note}`),
  ]
  return `${lines.join('\n')}\n`
}

function nextText(context: Context, { federation }: Initialized): string {
  if (context.args.value('personal') !== undefined)
    return 'next, on your laptop:\n  gridnode sites connect HOST...\n'
  const next = [context.suggest('start')]
  if (federation === undefined) {
    next.unshift(
      `${context.suggest('join', 'TOKEN')}   with a token from a member (gridnode admin invite)`,
    )
  } else if (context.args.value('found') !== undefined) {
    next.push(`${context.suggest('invite')}   to create a token for another site`)
  }
  return `next:\n${next.map((line) => `  ${line}\n`).join('')}`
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

async function withPersonal(
  { args, directory, terminal }: Context,
  options: ConfigOptions,
): Promise<ConfigOptions> {
  const sites = args.value('personal')?.split(',')
  if (!sites) return options
  const [site = ''] = args.words
  const other = ['config', 'join', 'job-accounts'].find((one) => args.value(one) !== undefined)
  if (other !== undefined) throw usageFailure(`--personal cannot be combined with --${other}`)
  if (!sites.includes(site)) throw usageFailure(`--personal: the list must include ${site}`)
  const { personalChoices, scratchKeys } = await import('../../node/site/personal/create-site.ts')
  const { listen, set } = personalChoices(sites)
  // An existing site keeps its layout.
  const scratch = !hasConfig(directory) && scratchKeys(site, options.set ?? {}, terminal.env)
  return {
    ...(site === sites[0] && { found: 'personal' }),
    listen,
    ...options,
    set: { ...set, ...scratch, ...options.set },
  }
}

/** Converts the arguments of `--set` to keys with TOML values. */
export function parseSettings(settings: readonly string[]): Record<string, string> {
  const entries = settings.map((text) => {
    const at = text.indexOf('=')
    if (at < 1) throw usageFailure('--set: expected KEY=VALUE such as market.window=200ms')
    return [text.slice(0, at).trim(), tomlOf(text.slice(at + 1).trim())] as const
  })
  return Object.fromEntries(entries)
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
  const given = Object.entries(parseSettings(args.list('set')))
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

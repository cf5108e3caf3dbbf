// `gridnode init`: makes the data directory of a new site, with its keys and its config.

import { parseBytes } from '../../protocol/base/units.ts'
import { accountPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import { slurmAliases } from '../../protocol/scripts/options/native-options.ts'
import type { Arguments } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { jsonText } from '../base/output.ts'

export const init: Command = {
  usage: ['[options] --found FEDERATION SITE', '[options] SITE'],
  about:
    'Makes the data directory of a site: keys that only you can read, a configuration with ' +
    'comments, and with --found the ledger of a new federation. Without it the site can ' +
    "'gridnode join' one. Looks for a batch scheduler and software modules and configures what " +
    'it finds. Never touches a directory that has anything in it. SITE is a name such as ' +
    'cluster.department.example.',
  options: {
    found: { kind: 'value', value: 'NAME', help: 'found a new federation of this name' },
    scheduler: {
      kind: 'value',
      value: 'KIND',
      help: 'slurm, grid-engine, pbs, torque, lsf, htcondor or embedded (default: what answers)',
    },
    listen: {
      kind: 'list',
      value: 'ADDRESS',
      help: 'where to take connections (default: all addresses, port 7700; repeat)',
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
      help: 'run tasks under these accounts (with commas): each user gets one of several',
    },
    set: { kind: 'list', value: 'KEY=VALUE', help: 'any other key of the config (repeat)' },
  },
  examples: [
    ['gridnode init --found physics a.physics.example', 'the first site of a federation'],
    [
      'gridnode init --job-accounts grid1,grid2 --set staging.jobs=/shared/grid b.physics.example',
      'a cluster',
    ],
    ['gridnode init --set market.window=200ms c.example', 'with one more key'],
  ],
  run: runInit,
}

async function runInit(context: Context): Promise<number> {
  const { args, directory, json, terminal } = context
  const [site, ...more] = args.words
  if (site === undefined || more.length > 0) {
    throw usageFailure(
      "expected one site's name such as cluster.department.example. The first site founds the " +
        "federation: 'gridnode init --found NAME SITE'; those that join it: 'gridnode init SITE'",
    )
  }
  const enroll = await import('../../node/site/enroll.ts')
  const made = await enroll.init({ directory, site, ...choices(args) })
  if (json) {
    await terminal.out.write(jsonText(made))
    return exitCodes.done
  }
  const next =
    made.federation === undefined
      ? [`${context.suggest('join', 'TOKEN')}   with a token from a member (gridnode invite)`]
      : []
  next.push(context.suggest('start'))
  if (made.federation !== undefined) {
    next.push(`${context.suggest('invite')}   for a token by which another site joins`)
  }
  const founded = made.federation === undefined ? '' : `\nfederation ${made.federation}`
  const lines = [
    `site ${made.site} made in ${made.directory}${founded}`,
    `configuration: ${made.configPath}`,
    ...made.notes.map((note) => `note: ${note}`),
    `next:\n${next.map((line) => `  ${line}`).join('\n')}`,
  ]
  await terminal.out.write(`${lines.join('\n')}\n`)
  return exitCodes.done
}

/** A value as TOML: a shell has removed the quotes of `--set market.window="200ms"`. */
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

const kinds = ['embedded', 'slurm', 'grid-engine', 'pbs', 'torque', 'lsf', 'htcondor'] as const

interface Choices {
  readonly found?: string
  readonly scheduler?: (typeof kinds)[number]
  readonly look?: boolean
  readonly listen?: readonly string[]
  readonly cores?: number
  readonly memoryBytes?: number
  readonly set?: Readonly<Record<string, string>>
}

/** The options that go into the config. They are checked when it is written. */
function choices(args: Arguments): Choices {
  const found = args.value('found')
  const named = args.value('scheduler')
  const scheduler = kinds.find((kind) => kind === named)
  if (named !== undefined && scheduler === undefined) {
    throw usageFailure(`--scheduler: expected one of ${kinds.join(', ')}, got '${named}'`)
  }
  const cores = args.value('cores')
  if (cores !== undefined && !/^[1-9][0-9]{0,5}$/.test(cores)) {
    throw usageFailure(`--cores: expected a number of cores, got '${cores}'`)
  }
  const memory = args.value('memory')
  const memoryBytes = memory === undefined ? undefined : parseBytes(memory)
  if (memory !== undefined && memoryBytes === undefined) {
    throw usageFailure(`--memory: expected a size with its unit such as 4GiB, got '${memory}'`)
  }
  const given = args.list('set').map((text) => {
    const at = text.indexOf('=')
    if (at < 1) throw usageFailure('--set: expected KEY=VALUE such as market.window=200ms')
    return [text.slice(0, at).trim(), tomlOf(text.slice(at + 1).trim())] as const
  })
  const set = [...accountKeys(args.value('job-accounts')), ...given]
  const listen = args.list('listen')
  // With a number of cores or memory for jobs, this machine is meant.
  const machine = scheduler === undefined && (cores !== undefined || memoryBytes !== undefined)
  return {
    ...(machine ? { scheduler: 'embedded' } : { look: true }),
    ...(found === undefined ? {} : { found }),
    ...(scheduler === undefined ? {} : { scheduler }),
    ...(listen.length === 0 ? {} : { listen }),
    ...(cores === undefined ? {} : { cores: Number(cores) }),
    ...(memoryBytes === undefined ? {} : { memoryBytes }),
    ...(set.length === 0 ? {} : { set: Object.fromEntries(set) }),
  }
}

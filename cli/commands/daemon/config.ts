// `gridnode config`: checks a configuration file without applying it, or prints a site's merged one.

import { resolve } from 'node:path'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'

export const config: Command = {
  usage: ['check [options] [FILE]', 'show [options]'],
  about:
    "'check' validates FILE together with the files in gridnode.d beside it, and exits with " +
    'status 1 if they have errors. It needs no site or daemon, and changes nothing. FILE defaults ' +
    "to the site's configuration. 'show' prints the site's configuration files, merged into one.",
  options: {
    as: {
      kind: 'value',
      value: 'PATH',
      help: 'check FILE as if it were installed at PATH, as the main file or in gridnode.d',
    },
    'allow-unknown': { kind: 'flag', help: 'accept names that appear to be misspelled' },
  },
  examples: [
    ['gridnode config check /etc/gridnode/gridnode.toml', 'check the installed files'],
    [
      'gridnode config check --as /etc/gridnode/gridnode.d/prices.toml new.toml',
      'check a file before you install it',
    ],
  ],
  notes:
    'Programs that the configuration names must be installed first. If the site in the data ' +
    "directory uses the configuration, 'check' also rejects a new site name, a missing sign-on " +
    'secret and files that the daemon cannot read. It does not test whether ports are free.\n\n' +
    "'gridnode help config' describes the keys.",
  run: runConfig,
}

async function runConfig(context: Context): Promise<number> {
  const { args, directory, terminal } = context
  const [action, file, ...more] = args.words
  const as = args.value('as')
  const isShow = action === 'show' && file === undefined
  if ((action !== 'check' && !isShow) || more.length > 0) {
    throw usageFailure("expected 'gridnode config check [FILE]' or 'gridnode config show'")
  }
  if (as !== undefined && file === undefined) throw usageFailure('--as requires a FILE to check')
  if (isShow && args.flag('allow-unknown')) throw usageFailure("--allow-unknown applies to 'check'")
  const { checkConfig, mergedConfig } = await import('../../../node/check-config.ts')
  if (isShow) {
    const text = mergedConfig(directory)
    return printResult(context, { text }, () => text)
  }
  const checked = await checkConfig({
    file: file === undefined ? resolve(directory, 'gridnode.toml') : resolve(terminal.cwd, file),
    as: as === undefined ? undefined : resolve(terminal.cwd, as),
    directory,
    allowUnknown: args.flag('allow-unknown'),
    knownNames: () => knownNames(context),
  })
  const lines = [
    `the configuration of ${checked.site} is valid`,
    ...checked.files.map((path) => `  read     ${path}`),
    ...checked.ignored.map((path) => `  ignored  ${path}`),
    ...checked.defaults.map((entry) => `  default  ${entry}`),
    ...checked.warnings.map((warning) => `warning: ${warning}`),
  ]
  return printResult(context, checked, () => `${lines.join('\n')}\n`)
}

const daemonTimeoutMs = 5_000

async function knownNames({
  client,
}: Context): Promise<{ readonly sites?: string[]; readonly users?: string[] }> {
  const signal = AbortSignal.timeout(daemonTimeoutMs)
  try {
    const peers = await client().call('GET /v1/peers', { signal })
    const users = await client().call('GET /v1/people', { query: {}, signal })
    return { sites: peers.map(({ site }) => site), users: users.map(({ user }) => user) }
  } catch {
    // The result reports the names that could not be checked.
    return {}
  }
}

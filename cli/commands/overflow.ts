// `gridnode overflow`: forwards jobs from the cluster's own Slurm queue to other sites.

import type { OptionTable } from '../base/arguments.ts'
import { underHeading, type Command, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { off, on, optInOptions, status } from './overflow/opt-in.ts'
import { serve } from './overflow/serve.ts'
import { remove, setup } from './overflow/setup.ts'

const setupOptions: OptionTable = {
  partition: { kind: 'value', value: 'NAME', help: 'name of the new partition (default grid)' },
  nodes: {
    kind: 'value',
    value: 'N',
    help: 'proxy nodes, and so the most nodes of a forwarded job (default 2 to 8, from the offers)',
  },
  resize: {
    kind: 'flag',
    help: 'size the proxy nodes from the current offers, even if they shrink',
  },
  address: {
    kind: 'value',
    value: 'HOST',
    help: 'how the cluster reaches this machine (default: its host name)',
  },
  port: { kind: 'value', value: 'PORT', help: 'port of the first proxy node (default 6830)' },
  'max-proxies': { kind: 'value', value: 'N', help: 'limit on forwarded jobs (default 500)' },
  'max-user-proxies': { kind: 'value', value: 'N', help: 'the same for each user (default 200)' },
  'auto-constraints': {
    kind: 'value',
    value: 'on|off',
    help: 'include jobs with a constraint in automatic overflow (default: on at the first setup)',
  },
  'test-user': {
    kind: 'value',
    value: 'NAME',
    help: 'user of the self-test (default: the owner of the first job for overflow)',
  },
  'test-options': {
    kind: 'value',
    value: 'OPTIONS',
    help: "its further options of sbatch, such as '-A physics'",
  },
  'test-dir': {
    kind: 'value',
    value: 'DIR',
    help: "where it creates its directory (default: the user's home)",
  },
}

const subcommands: Readonly<Record<string, Pick<Command, 'run' | 'options'>>> = {
  status: { run: status, options: optInOptions },
  on: { run: on, options: optInOptions },
  off: { run: off, options: optInOptions },
  setup: { run: setup, options: setupOptions },
  remove: { run: remove, options: {} },
  serve: { run: serve, options: {} },
}

export const overflow: Command = {
  usage: ['[status|on|off]', 'setup [options]', 'remove', 'serve'],
  about:
    "Forwards jobs from the cluster's own Slurm queue to other sites. A job submitted with " +
    "'sbatch -p main,grid' runs elsewhere if it would wait here. After 'on', your waiting jobs " +
    'are forwarded without that option.',
  options: { ...optInOptions, ...underHeading('Options of setup', setupOptions) },
  examples: [
    ['gridnode overflow on', 'let your waiting jobs run at other sites'],
    ['gridnode overflow setup --dir /srv/gridnode', 'as root: install the proxy nodes'],
  ],
  notes:
    "Root runs 'setup' on a machine with the users' files, slurmd and a C compiler. It installs " +
    "'serve' as a service, and prints the lines for slurm.conf. When repeated, it keeps the " +
    'earlier options, and shows the result of the self-test, before which no job leaves. ' +
    "'remove' moves pending jobs to their other partitions, and undoes the " +
    'setup if no forwarded job is running.',
  run: runOverflow,
}

async function runOverflow(context: Context): Promise<number> {
  const { words, given } = context.args
  const [word = 'status'] = words
  if (!Object.hasOwn(subcommands, word) || words.length > 1) {
    throw usageFailure(
      `expected one of ${Object.keys(subcommands).join(', ')}; got '${words.join(' ')}'`,
    )
  }
  const { run, options } = subcommands[word]!
  const stray = given.find(({ name }) => name in overflow.options && !(name in options))
  if (stray) throw usageFailure(`--${stray.name} does not apply to '${word}'`)
  return run(context)
}

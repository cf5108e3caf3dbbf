// `gridnode overflow`: forwards jobs from the cluster's own Slurm queue to other sites.

import type { Command, Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'

const subcommands: Readonly<Record<string, () => Promise<Command['run']>>> = {}

export const overflow: Command = {
  usage: ['on|off|status', 'setup [options]', 'remove', 'serve'],
  about: "Forwards jobs from the cluster's own Slurm queue to other sites.",
  options: {},
  examples: [['sudo gridnode overflow setup', 'install the proxy nodes']],
  run: runOverflow,
}

async function runOverflow(context: Context): Promise<number> {
  const [word = 'status'] = context.args.words
  if (!Object.hasOwn(subcommands, word)) {
    throw usageFailure(`expected ${Object.keys(subcommands).join(', ')}; got '${word}'`)
  }
  return (await subcommands[word]!())(context)
}

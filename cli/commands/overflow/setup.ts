// `gridnode overflow setup` and `remove`: install and uninstall the proxy nodes on this machine.

import { fileURLToPath } from 'node:url'
import { readLogin } from '../../../node/overflow/service/opt-in.ts'
import { proxyPartitionOf, readSettings } from '../../../node/overflow/settings.ts'
import { removeOverflow } from '../../../node/overflow/setup/remove.ts'
import { requireRoot } from '../../../node/overflow/setup/root-files.ts'
import { verdictText } from '../../../node/overflow/setup/self-test/verdict.ts'
import { setUp, type SetupResult } from '../../../node/overflow/setup/setup.ts'
import { hasSystemd, serviceLock } from '../../../node/overflow/setup/unit.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { printResult, type Context } from '../../base/command.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import { isLocked, lock } from '../../base/lock-file.ts'

const stopMsMax = 120_000

export async function setup(context: Context): Promise<number> {
  const { args, terminal } = context
  requireRoot('setup')
  const offers = await otherOffers(context)
  await migrateSettings()
  const previous = readSettings()
  const partition = args.value('partition') ?? previous?.partition ?? 'grid'
  if (previous && previous.partition !== partition) {
    throw usageFailure(
      `--partition: overflow uses ${previous.partition}; run 'gridnode overflow remove' first`,
    )
  }
  const nodeCount = countOption(context, 'nodes', 64)
  if (previous && nodeCount !== undefined && nodeCount < previous.nodes.length) {
    throw usageFailure(
      `--nodes: jobs may need the ${previous.nodes.length} existing nodes; run 'gridnode overflow remove' first`,
    )
  }
  const testUser = args.value('test-user')
  if (testUser && !(await readLogin(testUser))?.uid) {
    throw usageFailure(`--test-user: expected a user other than root, got '${testUser}'`)
  }
  const autoConstraints = args.value('auto-constraints')
  if (autoConstraints !== undefined && autoConstraints !== 'on' && autoConstraints !== 'off') {
    throw usageFailure(`--auto-constraints: expected on or off, got '${autoConstraints}'`)
  }
  const result = await setUp({
    previous,
    offers,
    partition,
    nodeCount,
    resizes: args.flag('resize'),
    address: args.value('address'),
    port: countOption(context, 'port'),
    proxiesMax: countOption(context, 'max-proxies'),
    proxiesPerUserMax: countOption(context, 'max-user-proxies'),
    autoConstraints,
    testUser,
    testOptions: args.value('test-options')?.split(/\s+/).filter(Boolean),
    testDirectory: args.value('test-dir'),
    launcher: fileURLToPath(new URL('../../gridnode', import.meta.url)),
    directory: context.directory,
    env: terminal.env,
    cwd: terminal.cwd,
  })
  return printResult(context, result, () => resultText(result, partition))
}

/** The service may not have started since an upgrade. */
async function migrateSettings(): Promise<void> {
  const { migrateOverflowSettings } = await import('../../../node/overflow/migrate.ts')
  migrateOverflowSettings()
}

export async function remove(context: Context): Promise<number> {
  const { terminal } = context
  requireRoot('remove')
  await migrateSettings()
  const partition = await removeOverflow({
    lockService: () => lock(serviceLock, terminal, stopMsMax),
    note: (text) => terminal.err.write(`note: ${text}\n`),
  })
  return printResult(context, { changed: partition !== undefined }, () =>
    partition === undefined
      ? 'Overflow is not set up on this machine.\n'
      : `Removed the partitions, the hook and the overflow service.\n` +
        `Delete the lines of ${partition}, ${proxyPartitionOf({ partition })} and their nodes from slurm.conf now, then restart slurmctld and every slurmd.\n`,
  )
}

async function otherOffers(context: Context) {
  const { scheduler } = await context.client().call('GET /v1/info')
  if (!traitsOf(scheduler).hasOverflow) {
    throw failure(
      'unsupported_scheduler',
      `overflow requires Slurm, not ${traitsOf(scheduler).title}; ` +
        "users can install the batch commands with 'gridnode compat'",
    )
  }
  const offers = await context.client().call('GET /v1/offers', { query: {} })
  return offers.filter(({ own }) => !own).toSorted((a, b) => (a.site < b.site ? -1 : 1))
}

function countOption({ args }: Context, name: string, max = 65_000): number | undefined {
  const text = args.value(name)
  if (text === undefined) return undefined
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
  throw usageFailure(`--${name}: expected a number from 1 to ${max}, got '${text}'`)
}

function resultText(result: SetupResult, partition: string): string {
  const { changed, configured, lines, effects, utilizationCommand, warnings, selfTest } = result
  const proxies = proxyPartitionOf({ partition })
  const restart = result.changesSize
    ? [
        'The proxy nodes change their size, for which Slurm requeues or aborts their jobs. So first run',
        `'scontrol update PartitionName=${proxies} State=DOWN', and wait until 'squeue -t R -p ${partition},${proxies}' is empty.`,
        'Then replace the lines, and restart slurmctld and every slurmd. All other jobs continue.',
      ]
    : ['Then restart slurmctld and every slurmd, as for any new node. Running jobs continue.']
  return [
    changed
      ? 'Installed the hook and the overflow service.'
      : 'The hook and the overflow service are up to date.',
    configured
      ? 'Slurm already has these lines:'
      : `Add these lines to slurm.conf, above any DEFAULT lines. They replace earlier lines for ${partition}:`,
    '',
    ...lines,
    '',
    'Slurm counts the proxy nodes as part of the cluster, even while they are idle:',
    ...effects.map((effect) => `- ${effect}`),
    ...(utilizationCommand
      ? ['This prints the true utilization of the last 30 days:', `  ${utilizationCommand}`]
      : []),
    '',
    ...(configured ? [] : restart),
    ...(hasSystemd() || isLocked(serviceLock)
      ? []
      : ["This machine has no systemd, so keep 'gridnode overflow serve' running as root."]),
    configured
      ? `Status: ${verdictText(selfTest)}`
      : "The service then runs a self-test, before which no job leaves; 'gridnode health' shows its state.",
    ...(configured && selfTest.state === 'failed'
      ? ['The service now repeats the self-test.']
      : []),
    `To test it, run as a user: sbatch -p ${partition} -t 5 --wrap hostname`,
    ...warnings.map((warning) => `warning: ${warning}`),
    '',
  ].join('\n')
}

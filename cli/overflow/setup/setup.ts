// `gridnode overflow setup`: installs the hook and the service on the proxy machine, and prints the
// lines for slurm.conf. It changes nothing in Slurm, and writes nothing until all checks have passed.

import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { dirname, isAbsolute, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { printResult, type Context } from '../../base/command.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import { isLocked } from '../../base/lock-file.ts'
import { overflowPaths, parseSettings, readSettings, type OverflowSettings } from '../settings.ts'
import { conflictsOf, unsupportedOf, warningsOf } from './conflicts.ts'
import { confLines, gresOf, planLayout, type Layout } from './layout.ts'
import { installHook } from './node-files.ts'
import {
  requireRoot,
  requireTrusted,
  requireTrustedTree,
  untrustedPart,
  updateFile,
} from './root-files.ts'
import { fieldsOf, readSlurmConf, settingOf, type SlurmConf } from './slurm-conf.ts'
import { liveNodes, outputOf, programPath, slurmRelease, type LiveNode } from './slurm-programs.ts'
import { hasSystemd, installUnit, serviceLock } from './unit.ts'

interface SetupResult {
  readonly changed: boolean
  /** slurm.conf has the lines, and slurmctld has read them. */
  readonly configured: boolean
  readonly lines: readonly string[]
  readonly warnings: readonly string[]
}

const systemPath = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin']
const programs = [
  'scontrol',
  'squeue',
  'sinfo',
  'slurmd',
  'slurmstepd',
  'cc',
  'setpriv',
  'setsid',
  'flock',
]
/** On a configless cluster, slurmd or sackd keeps the last of these current. */
const confPaths = [
  '/etc/slurm/slurm.conf',
  '/etc/slurm-llnl/slurm.conf',
  '/usr/local/etc/slurm.conf',
  '/run/slurm/conf/slurm.conf',
]

export async function setup(context: Context): Promise<number> {
  const { args } = context
  requireRoot('setup')
  const offers = await otherOffers(context)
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
  const slurm = findSlurm(context, previous)
  const conf = readSlurmConf(slurm.slurmConf)
  const launcher = fileURLToPath(new URL('../../gridnode', import.meta.url))
  await requireTrustedFiles({ ...slurm, launcher }, conf)
  const nodes = await liveNodes(slurm)
  const release = await slurmRelease(slurm)
  const cluster = { conf, release, nodes: nodes.filter((one) => one.partition !== partition) }
  const layout = planLayout(cluster, offers, {
    previous,
    nodeCount,
  })
  const settings = parseSettings(
    {
      partition,
      nodes: Array.from({ length: layout.nodeCount }, (_, at) => `${partition}${at + 1}`),
      address: args.value('address') ?? previous?.address ?? hostname(),
      port: countOption(context, 'port') ?? previous?.port ?? 6_830,
      cpusPerNode: layout.cpusPerNode,
      proxiesMax: countOption(context, 'max-proxies') ?? previous?.proxiesMax ?? 500,
      proxiesPerUserMax:
        countOption(context, 'max-user-proxies') ?? previous?.proxiesPerUserMax ?? 200,
      launcher,
      directory: context.directory,
      ...slurm,
    },
    'invalid option',
  )
  const live = { lines: (await outputOf(slurm, 'scontrol', 'show', 'config')).split('\n') }
  const conflicts = [...unsupportedOf(live), ...conflictsOf(settings, conf)]
  if (conflicts.length > 0) throw failure('slurm_conf', conflicts.join('\n'))

  const lines = confLines(cluster, layout, settings)
  const changes = [
    installHook(settings, release),
    updateFile(overflowPaths.settings, `${JSON.stringify(settings, undefined, 2)}\n`),
    await installUnit(settings),
  ]
  const result: SetupResult = {
    changed: changes.includes(true),
    configured: hasLines(conf, lines) && hasNodes(nodes, settings, layout),
    lines,
    warnings: warningsOf(settings, conf, offers),
  }
  return printResult(context, result, () => resultText(result, settings))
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

function findSlurm({ terminal: { env, cwd } }: Context, previous: OverflowSettings | undefined) {
  const candidates = [previous?.searchPath, env['PATH'], ...systemPath]
    .join(':')
    .split(':')
    .filter(isAbsolute)
  const found = programs.map((name) =>
    dirname(programPath({ searchPath: candidates.join(':') }, name)),
  )
  const directories = [
    ...candidates.filter((one) => found.includes(resolve(one)) && !systemPath.includes(one)),
    ...systemPath.filter((one) => found.includes(one) || untrustedPart(one) === undefined),
  ]
  const slurmConf =
    env['SLURM_CONF'] || [previous?.slurmConf ?? '', ...confPaths].find((one) => existsSync(one))
  if (slurmConf === undefined || !existsSync(slurmConf)) {
    throw failure(
      'slurm_conf',
      `cannot find ${slurmConf ?? 'slurm.conf'}; set SLURM_CONF to its path. On a configless cluster, ` +
        'run sackd or slurmd on this machine, so that it has a copy',
    )
  }
  return { searchPath: [...new Set(directories)].join(':'), slurmConf: resolve(cwd, slurmConf) }
}

async function requireTrustedFiles(
  settings: Pick<OverflowSettings, 'launcher' | 'searchPath' | 'slurmConf'>,
  conf: SlurmConf,
): Promise<void> {
  requireTrustedTree(dirname(dirname(settings.launcher)))
  for (const path of [process.execPath, ...Object.values(overflowPaths)]) requireTrusted(path)
  const slurmUid = Number(
    await outputOf(settings, '/usr/bin/id', '-u', '--', settingOf(conf, 'slurmuser') || 'root'),
  )
  const paths = [
    ...conf.files,
    ...settings.searchPath.split(':'),
    ...programs.map((name) => programPath(settings, name)),
  ]
  for (const path of paths) requireTrusted(path, slurmUid)
}

/** The administrator may have added settings to a line, such as AllowGroups. */
function hasLines(conf: SlurmConf, lines: readonly string[]): boolean {
  const present = conf.lines.map(fieldsOf)
  return lines
    .map((line) => [...fieldsOf(line)])
    .every((wanted) =>
      present.some((one) => wanted.every(([key, value]) => one.get(key) === value)),
    )
}

function hasNodes(
  live: readonly LiveNode[],
  { nodes, partition }: OverflowSettings,
  layout: Layout,
): boolean {
  const current = live.filter(
    (one) =>
      one.partition === partition &&
      one.cpus === layout.cpusPerNode &&
      layout.features.every((name) => one.features.includes(name)) &&
      gresOf(layout)
        .split(',')
        .every((gres) => one.gres.includes(gres)),
  )
  return nodes.every((node) => current.some(({ name }) => name === node))
}

function resultText(
  { changed, configured, lines, warnings }: SetupResult,
  { partition }: OverflowSettings,
): string {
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
    ...(configured
      ? []
      : ['Then restart slurmctld and every slurmd, as for any new node. Running jobs continue.']),
    ...(hasSystemd() || isLocked(serviceLock)
      ? []
      : ["This machine has no systemd, so keep 'gridnode overflow serve' running as root."]),
    `To test it, run as a user: sbatch -p ${partition} -t 5 --wrap hostname`,
    ...warnings.map((warning) => `warning: ${warning}`),
    '',
  ].join('\n')
}

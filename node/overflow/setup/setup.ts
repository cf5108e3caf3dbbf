// Installs the hook and the service on the proxy machine, and generates the lines for slurm.conf.
// It changes nothing in Slurm, and writes nothing until all checks have passed.

import { accessSync, constants, existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { requireCompiler } from '../../system/compile-library.ts'
import { codeOf, Failure } from '../../system/failure.ts'
import {
  overflowPaths,
  parseSettings,
  proxyPartitionOf,
  slurmEnvironment,
  type OverflowSettings,
} from '../settings.ts'
import { conflictsOf, unsupportedOf, warningsOf } from './conflicts.ts'
import { effectsOf, gainOfResize, utilizationCommand } from './effects.ts'
import {
  confLines,
  gresOf,
  planLayout,
  proxyNodeOf,
  type Layout,
  type Offer,
  type NodeSize,
} from './layout.ts'
import { installHook } from './node-files.ts'
import { requireTrusted, requireTrustedTree, untrustedPart, updateFile } from './root-files.ts'
import { forgetVerdict, readVerdict, type Verdict } from './self-test/verdict.ts'
import { fieldsOf, readSlurmConf, settingOf, type SlurmConf } from './slurm-conf.ts'
import { liveNodes, outputOf, programPath, slurmRelease, type LiveNode } from './slurm-programs.ts'
import { installUnit, unfinished } from './unit.ts'

/** A missing value keeps that of the previous setup. */
export interface SetupRequest {
  readonly previous: OverflowSettings | undefined
  /** The offers of the other sites. */
  readonly offers: readonly Offer[]
  readonly partition: string
  readonly nodeCount: number | undefined
  /** Sizes the nodes from the current offers alone, so they may shrink. */
  readonly resizes: boolean
  readonly address: string | undefined
  readonly port: number | undefined
  readonly proxiesMax: number | undefined
  readonly proxiesPerUserMax: number | undefined
  readonly autoConstraints: OverflowSettings['autoConstraints'] | undefined
  /** For these, an empty value restores the default. */
  readonly testUser: string | undefined
  readonly testOptions: readonly string[] | undefined
  readonly testDirectory: string | undefined
  readonly launcher: string
  readonly directory: string
  /** The administrator's, with which Slurm is found. */
  readonly env: Readonly<Record<string, string | undefined>>
  readonly cwd: string
}

export interface SetupResult {
  readonly changed: boolean
  /** slurm.conf has the lines, and slurmctld has read them. */
  readonly configured: boolean
  readonly lines: readonly string[]
  /** What the idle nodes change in priorities and reports. */
  readonly effects: readonly string[]
  /** Prints the utilization of the compute nodes. Absent without accounting. */
  readonly utilizationCommand?: string
  /** Slurm would abort the running proxies when it reads the lines. */
  readonly changesSize: boolean
  readonly warnings: readonly string[]
  /** The last state. The service repeats a test that has failed. */
  readonly selfTest: Verdict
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

/** Must run as root. */
export async function setUp(request: SetupRequest): Promise<SetupResult> {
  const { previous, offers, partition, nodeCount, resizes, launcher } = request
  const slurm = findSlurm(request)
  const conf = readSlurmConf(slurm.slurmConf)
  await requireTrustedFiles({ ...slurm, launcher }, conf)
  requireCompiler({ neededBy: 'overflow', env: slurmEnvironment(slurm) })
  const nodes = await liveNodes(slurm)
  const release = await slurmRelease(slurm)
  const own = [partition, proxyPartitionOf(request)]
  const cluster = { conf, release, nodes: nodes.filter((one) => !own.includes(one.partition)) }
  const layout = planLayout(cluster, offers, { previous, nodeCount, resizes })
  const settings = parseSettings(
    {
      partition,
      nodes: Array.from({ length: layout.nodeCount }, (_, at) => `${partition}${at + 1}`),
      address: request.address ?? previous?.address ?? hostname(),
      port: request.port ?? previous?.port ?? 6_830,
      cpusPerNode: layout.node.cpus,
      proxiesMax: request.proxiesMax ?? previous?.proxiesMax ?? 500,
      proxiesPerUserMax: request.proxiesPerUserMax ?? previous?.proxiesPerUserMax ?? 200,
      autoConstraints: request.autoConstraints ?? previous?.autoConstraints ?? 'on',
      launcher,
      directory: request.directory,
      ...slurm,
      ...testSettings(request),
    },
    'invalid option',
  )
  const live = { lines: (await outputOf(slurm, 'scontrol', 'show', 'config')).split('\n') }
  const conflicts = [...unsupportedOf(live), ...conflictsOf(settings, conf)]
  if (conflicts.length > 0) throw new Failure('slurm_conf', conflicts.join('\n'))

  const lines = confLines(cluster, layout, settings)
  const defined = previous && proxyNodeOf(previous, conf)
  const resized = planLayout(cluster, offers, { previous, nodeCount, resizes: true })
  const command = utilizationCommand(cluster, live, settings)
  const selfTest = readVerdict()
  const changes = [
    installHook(settings, release),
    updateFile(overflowPaths.settings, `${JSON.stringify(settings, undefined, 2)}\n`),
    await installUnit(settings).catch((error: unknown) => {
      throw unfinished(
        error,
        "Slurm is unchanged. Fix the error and repeat this command, or run 'gridnode overflow remove'.",
        'Once the service runs, slurm.conf needs these lines:',
        ...lines,
      )
    }),
  ]
  if (selfTest.state === 'failed') forgetVerdict()
  return {
    changed: changes.includes(true),
    configured: hasLines(conf, lines) && hasNodes(nodes, settings, layout),
    lines,
    effects: effectsOf(cluster, live, layout),
    ...(command && { utilizationCommand: command }),
    changesSize: defined !== undefined && changesSize(defined, layout),
    warnings: [
      ...gainOfResize(cluster, live, { layout, resized }),
      ...warningsOf(settings, conf, offers),
      ...savedStateWarnings(live),
      ...selfTest.notes,
    ],
    selfTest,
  }
}

/** Slurm checks the cores and the GPUs of a running job's nodes, but not their memory. */
function changesSize({ cpus, gpus }: NodeSize, { node }: Layout): boolean {
  return cpus !== node.cpus || (gpus > 0 && gpus !== node.gpus)
}

function testSettings(request: SetupRequest) {
  return Object.fromEntries(
    (['testUser', 'testOptions', 'testDirectory'] as const)
      .map((key) => [key, request[key] ?? request.previous?.[key]] as const)
      .filter(([, value]) => value?.length),
  )
}

function savedStateWarnings(live: Pick<SlurmConf, 'lines'>): string[] {
  const location = settingOf(live, 'statesavelocation')
  // A new controller has saved no jobs yet.
  const name = existsSync(join(location, 'job_state')) ? 'job_state' : 'clustername'
  try {
    accessSync(join(location, name), constants.R_OK)
    return []
  } catch (error) {
    return [
      `root cannot read the jobs in StateSaveLocation (${location}: ${codeOf(error)}), so each job ` +
        'is staged twice, and may lose its place in the queue; mount it read-only on this machine',
    ]
  }
}

function findSlurm({ env, cwd, previous }: SetupRequest) {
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
    throw new Failure(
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
      one.partition === proxyPartitionOf({ partition }) &&
      one.cpus === layout.node.cpus &&
      layout.features.every((name) => one.features.includes(name)) &&
      gresOf(layout)
        .split(',')
        .every((gres) => one.gres.includes(gres)),
  )
  return nodes.every((node) => current.some(({ name }) => name === node))
}

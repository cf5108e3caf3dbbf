// Runs a private Slurm cluster on this machine, from Debian's packages: munged, slurmctld and a
// slurmd for each node, with all files in one directory and all listeners on 127.0.0.1.
//
// Invariants: an installed Slurm is not touched; every process is killed by its own id; `stop`
// leaves no daemon and no job step behind.

import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { hostname, userInfo } from 'node:os'
import { join } from 'node:path'
import { run } from '../../node/scheduler/processes/exec.ts'
import { readProcess, sendSignal } from '../../node/scheduler/processes/process-table.ts'
import { entropy } from '../../node/system/entropy.ts'
import { eventually } from '../harness.ts'
import {
  pluginDirectory,
  slurmBin,
  slurmMajorVersion,
  slurmPath,
  slurmPrefix,
} from './debian/slurm-installation.ts'
import { freePorts } from './free-ports.ts'
import {
  databasePrograms,
  startSlurmDatabase,
  type Daemon,
  type SlurmDatabase,
  type StartDaemon,
} from './slurm-database.ts'

export { slurmBin }

export interface SlurmClusterOptions {
  /** Default: `gn`. Concurrent clusters need different names. */
  readonly clusterName?: string
  /** Default: one node with 4 CPUs. */
  readonly nodes?: readonly NodeOptions[]
  /** `tuned` schedules within fractions of a second; `default` uses Slurm's default settings. */
  readonly scheduling?: 'tuned' | 'default'
  /** The number of seconds for which Slurm retains a finished job. Default: 300. */
  readonly minJobAgeSeconds?: number
  /** Uses slurmdbd and MariaDB instead of the job completion log. */
  readonly accounting?: boolean
  /**
   * Confines jobs to their cores and memory with cgroup v2, whose tree belongs to the whole machine.
   * Use it only in a virtual machine.
   */
  readonly cgroups?: boolean
  /** With `accounting`: the QOS that must exist at startup, because partitions name them. */
  readonly qosNames?: readonly string[]
  /** The text of job_submit.lua. */
  readonly submitFilter?: string
  /** Omits the partition `main`. Every node must then be in one of `partitions`. */
  readonly omitsMain?: boolean
  /** Additional lines of slurm.conf. They replace the default lines that have the same key. */
  readonly configuration?: readonly string[]
  /** Additional partition definitions. `main` contains all nodes and is the default. */
  readonly partitions?: readonly string[]
}

export interface NodeOptions {
  readonly name: string
  readonly cpus: number
  /** How many of the CPUs form a core. Default: 1. */
  readonly threads?: number
  /** Default: 1024 for each CPU. */
  readonly memoryMib?: number
  /** The number of GPUs, which are simulated by files. Default: none. */
  readonly gpus?: number
  /** Their `Type` in gres.conf. */
  readonly gpuModel?: string
  /** Comma-separated. */
  readonly features?: string
  /** Arguments that precede slurmd, for example to give the node its own mounts. */
  readonly within?: readonly string[]
  /** For a node whose host name is `name`: its address, and the arguments that run slurmd there. */
  readonly host?: { readonly address: string; readonly within: readonly string[] }
}

export interface SlurmCluster {
  readonly confPath: string
  /** The variable that the commands need besides PATH: SLURM_CONF. */
  readonly env: Readonly<Record<string, string>>
  readonly coresTotal: number
  /** Undefined without `accounting`. */
  readonly database: SlurmDatabase | undefined
  /** Runs a Slurm command against this cluster, and returns its standard output. */
  command(argv: readonly string[], input?: string): Promise<string>
  stopController(): Promise<void>
  startController(): Promise<void>
  stopNode(name: string): Promise<void>
  /** Cancels all jobs and waits until none is left. */
  clear(): Promise<void>
  stop(): Promise<void>
}

const timeoutMs = 300_000
const programs = ['munged', 'slurmctld', 'slurmd', 'sbatch']
/** The slurmd of a Debian package would start the machine's slurmstepd. */
const stepDaemon = slurmPrefix === undefined ? [] : ['-d', join(slurmPrefix, 'sbin/slurmstepd')]

/** Returns the missing programs, or an empty list if a cluster can be started. */
export function slurmMissing({ accounting = false }: SlurmClusterOptions = {}): string[] {
  if (slurmPrefix !== undefined && !existsSync(join(slurmBin, 'sbatch'))) {
    return [`Slurm in ${slurmPrefix}`]
  }
  const directories = slurmPath.split(':')
  const wanted = [...programs, ...(accounting ? databasePrograms : [])]
  return wanted.filter((program) => !directories.some((dir) => existsSync(join(dir, program))))
}

/**
 * Also puts the cluster's commands first in the PATH of this process, so that the daemons and jobs
 * of a test do not find those of another version.
 *
 * @param directory an absolute, empty directory; Unix sockets require a short path
 */
export async function startSlurmCluster(
  directory: string,
  options: SlurmClusterOptions = {},
): Promise<SlurmCluster> {
  const nodes = options.nodes ?? [{ name: 'n1', cpus: 4 }]
  if (slurmPrefix !== undefined && !process.env['PATH']?.startsWith(`${slurmBin}:`)) {
    process.env['PATH'] = `${slurmBin}:${process.env['PATH']}`
  }
  // munged requires directories that others can traverse but not write to.
  chmodSync(directory, 0o755)
  const spools = nodes.map((node) => `spool-${node.name}`)
  for (const name of ['munge', 'state', 'log', 'run', ...spools]) {
    mkdirSync(join(directory, name), { mode: 0o755 })
  }
  const [controllerPort = 0, ...nodePorts] = await freePorts(nodes.length + 1)
  const confPath = join(directory, 'slurm.conf')
  const placed = nodes.map((node, i) => ({ ...node, port: nodePorts[i] ?? 0 }))
  writeFileSync(join(directory, 'plugstack.conf'), '')
  writeFileSync(join(directory, 'cgroup.conf'), cgroupText(options))
  writeFileSync(
    join(directory, 'gres.conf'),
    nodes
      .flatMap(({ name, gpus = 0, gpuModel }) =>
        Array.from({ length: gpus }, (_, at) => {
          const device = join(directory, `gpu-${name}-${at}`)
          writeFileSync(device, '')
          return `NodeName=${name} Name=gpu File=${device}${gpuModel ? ` Type=${gpuModel}` : ''}\n`
        }),
      )
      .join(''),
  )
  const env = { SLURM_CONF: confPath }
  const started: (() => Promise<void>)[] = []
  const exits = new Map<string, () => string | undefined>()
  const unless = (): string | undefined => [...exits.values()].map((exit) => exit()).find(Boolean)
  const command = async (
    argv: readonly string[],
    input = '',
    more: Readonly<Record<string, string>> = {},
  ): Promise<string> => {
    const { code, stdout, stderr } = await run(argv, {
      timeoutMs,
      input,
      env: { ...env, ...more, PATH: slurmPath },
    })
    if (code !== 0) throw new Error(`${argv.join(' ')} ended with ${code}: ${stderr || stdout}`)
    return stdout
  }
  const daemon: StartDaemon = async (argv, pidFile, environment) => {
    // The pid file of the previous process would be mistaken for that of the new one.
    rmSync(pidFile, { force: true })
    await command(argv, '', environment)
    const pid = await eventually(() => Number(readFileSync(pidFile, 'utf8').trim()))
    const born = readProcess(pid)?.born
    const gone = (): boolean => readProcess(pid)?.born !== born || born === undefined
    const signal = (name: NodeJS.Signals): void => {
      if (!gone()) sendSignal(pid, name)
    }
    const end = async (): Promise<void> => {
      signal('SIGTERM')
      signal('SIGCONT')
      await eventually(gone, { timeoutSeconds: 120 }).catch(() => signal('SIGKILL'))
      await eventually(gone)
    }
    started.push(end)
    exits.set(pidFile, () => (gone() ? `the daemon of ${pidFile} has exited` : undefined))
    return { end, signal }
  }
  const clear = async (): Promise<void> => {
    const users = (await command(['squeue', '--all', '-h', '-o', '%U'])).match(/\d+/g)
    for (const uid of new Set(users)) await command(['scancel', `--user=${uid}`])
    await eventually(async () => (await command(['squeue', '-h'])).trim() === '')
  }
  const stop = async (): Promise<void> => {
    await clear().catch(() => {})
    for (const end of started.splice(0).toReversed()) await end()
  }
  try {
    await startMunge(directory, daemon)
    const database = options.accounting
      ? await startSlurmDatabase(directory, { daemon, command })
      : undefined
    const text = configurationText(directory, controllerPort, placed, options, database)
    writeFileSync(confPath, text)
    if (options.submitFilter) writeFileSync(join(directory, 'job_submit.lua'), options.submitFilter)
    if (options.qosNames?.length) {
      await command(['sacctmgr', '-i', 'add', 'qos', options.qosNames.join()])
    }
    const startController = async (): Promise<Daemon> =>
      await daemon(['slurmctld', '-f', confPath], join(directory, 'run/slurmctld.pid'))
    let controller = await startController()
    const daemonOf = new Map<string, Daemon>()
    for (const { name, host, within = host?.within ?? [] } of nodes) {
      const pidFile = join(directory, `run/slurmd-${name}.pid`)
      const argv = [...within, 'slurmd', '-N', name, '-f', confPath, ...stepDaemon]
      daemonOf.set(name, await daemon(argv, pidFile))
    }
    const ready = async (): Promise<boolean> => {
      const text = await command(['sinfo', '--all', '-h', '-N', '-o', '%N %t'])
      const up = text.match(/^\S+(?= (idle|mix|alloc|resv|plnd)-?$)/gm)
      return nodes.every(({ name }) => up?.includes(name))
    }
    await eventually(ready, { unless })
    return {
      confPath,
      env,
      command,
      clear,
      stop,
      database,
      coresTotal: nodes.reduce((sum, node) => sum + node.cpus, 0),
      stopController: async () => await controller.end(),
      async startController() {
        controller = await startController()
        await eventually(ready)
      },
      stopNode: async (name) => await daemonOf.get(name)?.end(),
    }
  } catch (cause) {
    const log = ['slurmctld', ...nodes.map(({ name }) => `slurmd-${name}`)]
      .map((name) => `\n${name}: ${readTail(join(directory, `log/${name}.log`))}`)
      .join('')
    await stop()
    throw new Error(`Slurm in ${directory} did not start; its logs end: ${log}`, { cause })
  }
}

async function startMunge(directory: string, daemon: StartDaemon): Promise<void> {
  const inMunge = (name: string): string => join(directory, 'munge', name)
  writeFileSync(inMunge('key'), entropy.randomBytes(128), { mode: 0o400 })
  await daemon(
    [
      'munged',
      '--num-threads=4',
      `--socket=${inMunge('socket')}`,
      `--key-file=${inMunge('key')}`,
      `--pid-file=${inMunge('pid')}`,
      `--log-file=${inMunge('log')}`,
      `--seed-file=${inMunge('seed')}`,
    ],
    inMunge('pid'),
  )
}

function cgroupText({ cgroups }: SlurmClusterOptions): string {
  // slurmd exits if it cannot detect the version of control groups, although it uses none.
  if (!cgroups) return `CgroupPlugin=${slurmMajorVersion() >= 24 ? 'disabled' : 'cgroup/v1'}\n`
  const constraints = ['Cores', 'RAMSpace', 'SwapSpace'].map((name) => `Constrain${name}=yes\n`)
  return `CgroupPlugin=cgroup/v2\nIgnoreSystemd=yes\n${constraints.join('')}`
}

function configurationText(
  directory: string,
  controllerPort: number,
  nodes: readonly (NodeOptions & { readonly port: number })[],
  options: SlurmClusterOptions,
  database: SlurmDatabase | undefined,
): string {
  const host = hostname()
  const tuned =
    'sched_min_interval=0,sched_interval=1,bf_interval=1,bf_resolution=1,' +
    'batch_sched_delay=0,default_queue_depth=2000,partition_job_depth=0'
  const defaults = [
    `ClusterName=${options.clusterName ?? 'gn'}`,
    `SlurmctldHost=${host}(127.0.0.1)`,
    `SlurmctldPort=${controllerPort}`,
    // With NoInAddrAny srun listens on its node's address, but is called back at 127.0.0.1. Nodes
    // with their own address are in a private network namespace.
    ...(nodes.some((node) => node.host)
      ? []
      : ['CommunicationParameters=NoInAddrAny,NoCtldInAddrAny']),
    `SlurmUser=${userInfo().username}`,
    `SlurmdUser=${userInfo().username}`,
    'AuthType=auth/munge',
    'CredType=cred/munge',
    `AuthInfo=socket=${join(directory, 'munge/socket')}`,
    `StateSaveLocation=${join(directory, 'state')}`,
    `SlurmdSpoolDir=${join(directory, 'spool-%n')}`,
    `SlurmctldPidFile=${join(directory, 'run/slurmctld.pid')}`,
    `SlurmdPidFile=${join(directory, 'run/slurmd-%n.pid')}`,
    `SlurmctldLogFile=${join(directory, 'log/slurmctld.log')}`,
    `SlurmdLogFile=${join(directory, 'log/slurmd-%n.log')}`,
    `PlugStackConfig=${join(directory, 'plugstack.conf')}`,
    ...pluginDirectory(),
    'SlurmdParameters=config_overrides',
    ...(options.cgroups
      ? [
          'ProctrackType=proctrack/cgroup',
          'TaskPlugin=task/cgroup,task/affinity',
          'JobAcctGatherType=jobacct_gather/cgroup',
          'PrologFlags=Contain',
        ]
      : [
          'ProctrackType=proctrack/linuxproc',
          'TaskPlugin=task/none',
          'JobAcctGatherType=jobacct_gather/none',
        ]),
    ...(database?.configuration ?? [
      'AccountingStorageType=accounting_storage/none',
      'JobCompType=jobcomp/filetxt',
      `JobCompLoc=${join(directory, 'log/jobcomp.txt')}`,
    ]),
    'MailProg=/bin/true',
    'MpiDefault=none',
    'SwitchType=switch/none',
    'SelectType=select/cons_tres',
    `SelectTypeParameters=${options.cgroups ? 'CR_Core_Memory' : 'CR_CPU'}`,
    'EnforcePartLimits=ALL',
    'ReturnToService=2',
    // A script that is being launched can miss SIGTERM, so this is below the deadline of a wait.
    'KillWait=150',
    'MaxArraySize=100001',
    'MaxJobCount=200000',
    `MinJobAge=${options.minJobAgeSeconds ?? 300}`,
    ...(options.scheduling === 'default' ? [] : [`SchedulerParameters=${tuned}`]),
    ...(options.submitFilter ? ['JobSubmitPlugins=lua'] : []),
  ]
  const { configuration = [] } = options
  const replaced = new Set(configuration.map((line) => line.split('=')[0]))
  const main = `PartitionName=main Nodes=${nodes.map((node) => node.name).join(',')} Default=YES`
  const lines = [
    ...defaults.filter((line) => !replaced.has(line.split('=')[0])),
    ...configuration,
    ...(nodes.some(({ gpus }) => gpus) ? ['GresTypes=gpu'] : []),
    ...nodes.map(
      ({ name, cpus, threads, memoryMib, port, gpus, gpuModel, features, host: own }) =>
        `NodeName=${name} NodeHostname=${own ? name : host}` +
        ` NodeAddr=${own?.address ?? '127.0.0.1'} Port=${port} CPUs=${cpus}` +
        (threads ? ` Sockets=1 CoresPerSocket=${cpus / threads} ThreadsPerCore=${threads}` : '') +
        ` RealMemory=${memoryMib ?? cpus * 1024} State=UNKNOWN` +
        (features ? ` Features=${features}` : '') +
        (gpus ? ` Gres=gpu:${gpuModel ? `${gpuModel}:` : ''}${gpus}` : ''),
    ),
    ...(options.omitsMain ? [] : [`${main} MaxTime=1-00:00:00 State=UP`]),
    ...(options.partitions ?? []),
  ]
  return `${lines.join('\n')}\n`
}

function readTail(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8').slice(-2_000) : '(no log)'
}

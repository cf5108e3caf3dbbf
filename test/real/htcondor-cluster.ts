// Runs a private HTCondor pool on this machine: a collector, a negotiator, a schedd and a startd,
// with all files in one directory and all listeners on 127.0.0.1. HTCondor rejects jobs of root. A
// pool that root starts runs the jobs of other users; any other pool runs only its user's jobs.
//
// Invariants: an installed HTCondor is not touched; every process is killed by its own id; `stop`
// leaves no daemon and no job behind.

import { spawn, type ChildProcess } from 'node:child_process'
import { chmodSync, chownSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { run } from '../../node/scheduler/processes/exec.ts'
import { eventually, exitOf } from '../harness.ts'
import { freePort } from './free-ports.ts'

export interface HtcondorOptions {
  /** Default: 4. */
  readonly cores?: number
  /** Additional configuration lines. */
  readonly configuration?: readonly string[]
}

export interface HtcondorCluster {
  /** The path of its configuration, CONDOR_CONFIG. */
  readonly confPath: string
  readonly coresTotal: number
  /** Runs an HTCondor command against this pool, and returns its standard output. */
  command(argv: readonly string[], input?: string): Promise<string>
  /** Kills the schedd without restarting it. */
  stopSchedd(): Promise<void>
  startSchedd(): Promise<void>
  stopStartd(): Promise<void>
  startStartd(): Promise<void>
  /** Cancels all jobs and waits until none is left. */
  clear(): Promise<void>
  stop(): Promise<void>
}

const timeoutMs = 300_000
/** The uid under which the daemons of a root-owned pool do unprivileged work. */
const nobody = 65_534

const unpacked = '/opt/gridnode-test/htcondor'
/** Contains `usr/bin` and `usr/sbin`, as in Debian's package. */
const prefix =
  process.env['GRIDNODE_TEST_HTCONDOR_PREFIX'] ?? (existsSync(unpacked) ? unpacked : '/')
export const htcondorBin = join(prefix, 'usr/bin')
const sbin = join(prefix, 'usr/sbin')

/** Returns the missing programs, or an empty list if a pool can be started. */
export function htcondorMissing(): string[] {
  return ['condor_collector', 'condor_negotiator', 'condor_schedd', 'condor_startd'].filter(
    (program) => !existsSync(join(sbin, program)),
  )
}

/** @param directory an absolute, empty directory */
export async function startHtcondor(
  directory: string,
  options: HtcondorOptions = {},
): Promise<HtcondorCluster> {
  const cores = options.cores ?? 4
  const confPath = join(directory, 'condor_config')
  const isRoot = process.getuid?.() === 0
  if (isRoot) chmodSync(directory, 0o755)
  for (const name of ['log', 'spool', 'execute', 'lock', 'run']) {
    const path = join(directory, name)
    mkdirSync(path, { mode: 0o755 })
    if (isRoot) chownSync(path, nobody, nobody)
  }
  const port = await freePort()
  writeFileSync(confPath, configurationOf(directory, port, cores, options))
  const env = {
    CONDOR_CONFIG: confPath,
    HOME: directory,
    USER: userInfo().username,
    TZ: process.env['TZ'] ?? '',
    PATH: `${htcondorBin}:${sbin}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin`,
  }
  const command = async (argv: readonly string[], input = ''): Promise<string> => {
    const { code, stdout, stderr } = await run(argv, { timeoutMs, input, env, cwd: directory })
    if (code !== 0) throw new Error(`${argv.join(' ')} ended with ${code}: ${stderr || stdout}`)
    return stdout
  }
  const ends = new Map<string, (signal?: NodeJS.Signals) => Promise<void>>()
  const start = (name: string, ...words: string[]): ChildProcess => {
    const program = join(sbin, `condor_${name}`)
    const child = spawn(program, ['-f', ...words], { cwd: '/', env, stdio: 'ignore' })
    const over = new Promise((resolve) => {
      child.once('exit', resolve).once('error', resolve)
    })
    ends.set(name, async (signal = 'SIGQUIT') => {
      child.kill(signal)
      const late = setTimeout(() => child.kill('SIGKILL'), 60_000)
      await over
      clearTimeout(late)
      ends.delete(name)
    })
    return child
  }
  const list = async (...argv: string[]): Promise<string[]> =>
    (await command(argv)).split('\n').filter((line) => line !== '')
  const startSchedd = async (): Promise<void> => {
    const unless = exitOf(start('schedd'))
    await eventually(
      async () =>
        (await list('condor_status', '-schedd', '-af', 'Name')).length > 0 &&
        (await command(['condor_q'])),
      { unless },
    )
  }
  const startStartd = async (): Promise<void> => {
    const unless = exitOf(start('startd'))
    await eventually(async () => (await list('condor_status', '-af', 'Name')).length > 0, {
      unless,
    })
  }
  const startNegotiator = async (): Promise<void> => {
    const unless = exitOf(start('negotiator'))
    await eventually(
      async () => (await list('condor_status', '-negotiator', '-af', 'Name')).length > 0,
      { unless },
    )
  }
  const clear = async (): Promise<void> => {
    if (!ends.has('schedd')) await startSchedd()
    await command(['condor_rm', '-all']).catch(() => {})
    // The collector may not know yet of a slot that was just claimed.
    await eventually(
      async () =>
        (await list('condor_q', '-constraint', 'RemoteHost =!= undefined', '-af', 'ClusterId'))
          .length === 0,
    )
    await eventually(async () => {
      const slots = await list('condor_status', '-af', 'Name', 'State', 'Activity', 'JobId')
      if (slots.length !== 1) throw new Error(`the slots are ${slots.join('; ')}`)
      return true
    })
    // The driver's jobs stay in the queue after they end. If one were still running, its machine
    // would wait for an hour.
    await command(['condor_rm', '-all', '-forcex']).catch(() => {})
    await eventually(async () => (await list('condor_q', '-af', 'ClusterId')).length === 0)
  }
  const stop = async (): Promise<void> => {
    if (ends.has('schedd')) await clear().catch(() => {})
    for (const end of [...ends.values()].toReversed()) await end()
  }
  try {
    start('collector', '-p', String(port))
    await Promise.all([startNegotiator(), startStartd(), startSchedd()])
  } catch (cause) {
    const path = join(directory, 'log/SchedLog')
    const log = existsSync(path) ? readFileSync(path, 'utf8').slice(-2_000) : '(no log)'
    await stop()
    throw new Error(`HTCondor in ${directory} did not start; its log ends: ${log}`, { cause })
  }
  return {
    confPath,
    coresTotal: cores,
    command,
    startSchedd,
    startStartd,
    clear,
    stop,
    stopSchedd: async () => await ends.get('schedd')?.('SIGKILL'),
    stopStartd: async () => await ends.get('startd')?.(),
  }
}

function configurationOf(
  directory: string,
  port: number,
  cores: number,
  options: HtcondorOptions,
): string {
  return [
    `RELEASE_DIR = ${join(prefix, 'usr')}`,
    `LOCAL_DIR = ${directory}`,
    'BIN = $(RELEASE_DIR)/bin',
    'SBIN = $(RELEASE_DIR)/sbin',
    'LIB = $(RELEASE_DIR)/lib/condor',
    'LIBEXEC = $(RELEASE_DIR)/libexec/condor',
    'LOG = $(LOCAL_DIR)/log',
    'SPOOL = $(LOCAL_DIR)/spool',
    'EXECUTE = $(LOCAL_DIR)/execute',
    'LOCK = $(LOCAL_DIR)/lock',
    'RUN = $(LOCAL_DIR)/run',
    'CONDOR_HOST = 127.0.0.1',
    `COLLECTOR_HOST = 127.0.0.1:${port}`,
    'NETWORK_INTERFACE = 127.0.0.1',
    'BIND_ALL_INTERFACES = false',
    'ENABLE_IPV6 = false',
    'USE_SHARED_PORT = false',
    'UID_DOMAIN = pool.example',
    'FILESYSTEM_DOMAIN = pool.example',
    // The daemons are not started by a condor_master, so they share no family session.
    'SEC_DEFAULT_AUTHENTICATION_METHODS = FS',
    'SEC_USE_FAMILY_SESSION = FALSE',
    ...['READ', 'WRITE', 'ADMINISTRATOR', 'DAEMON', 'NEGOTIATOR'].map((who) => `ALLOW_${who} = *`),
    // The shortest intervals. Most of these default to one minute.
    'NEGOTIATOR_INTERVAL = 1',
    'NEGOTIATOR_MIN_INTERVAL = 1',
    // The first advertisement is lost if the collector is not listening yet.
    'NEGOTIATOR_UPDATE_INTERVAL = 5',
    'NEGOTIATOR_CYCLE_DELAY = 1',
    'SCHEDD_INTERVAL = 1',
    'PERIODIC_EXPR_INTERVAL = 1',
    'MAX_PERIODIC_EXPR_INTERVAL = 2',
    'UPDATE_INTERVAL = 5',
    'SHADOW_QUEUE_UPDATE_INTERVAL = 2',
    'STARTER_UPDATE_INTERVAL = 1',
    // Probing the machine takes longer than the rest of the startup.
    'RunBenchmarks = FALSE',
    'ENABLE_URL_TRANSFERS = FALSE',
    'FILETRANSFER_PLUGINS =',
    'JAVA =',
    'DOCKER =',
    'SINGULARITY =',
    'STARTD_DETECT_GPUS =',
    ...(process.getuid?.() === 0 ? [`CONDOR_IDS = ${nobody}.${nobody}`] : []),
    `NUM_CPUS = ${cores}`,
    'MEMORY = 4096',
    'NUM_SLOTS_TYPE_1 = 1',
    'SLOT_TYPE_1 = 100%',
    'SLOT_TYPE_1_PARTITIONABLE = TRUE',
    // A schedd that is killed between a claim and its use never releases it. Until its lease ends,
    // the claim would keep cores from the tests that follow.
    'START = State =!= "Claimed" || Activity =!= "Idle" || time() - EnteredCurrentActivity < 45',
    'SUSPEND = FALSE',
    'PREEMPT = FALSE',
    'KILL = FALSE',
    'WANT_SUSPEND = FALSE',
    'WANT_VACATE = FALSE',
    ...(options.configuration ?? []),
    '',
  ].join('\n')
}

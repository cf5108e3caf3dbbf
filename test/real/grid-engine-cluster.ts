// Runs a private Grid Engine on this machine, from Debian's packages: one sge_qmaster and one
// sge_execd, with their own ports and all files in one directory. The listen address of Grid Engine
// cannot be configured.
//
// Invariants: an installed Grid Engine is not touched; every process is killed by its own id;
// `stop` leaves no daemon and no job behind.

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { hostname, userInfo } from 'node:os'
import { join } from 'node:path'
import type { GridEngineConfig } from '../../node/scheduler/grid-engine/driver.ts'
import { run } from '../../node/scheduler/processes/exec.ts'
import { readProcess, sendSignal } from '../../node/scheduler/processes/process-table.ts'
import { eventually } from '../harness.ts'
import { freePorts } from './free-ports.ts'

export interface GridEngineOptions {
  /** Default: 4. */
  readonly slots?: number
  /** Additional complexes: `name shortcut type relop requestable consumable default urgency`. */
  readonly complexes?: readonly string[]
  /** `complex_values` of the host, such as `gpu=2`. */
  readonly complexValues?: string
  /** The id of the most recent job. The maximum is 9999999. */
  readonly lastJobId?: number
  /** Default: 40. An idle cluster starts a deferred job only after the next load report. */
  readonly loadReportSeconds?: number
}

export interface GridEngineCluster {
  readonly programs: string
  readonly root: string
  /** The driver configuration for this cluster, apart from its directories. */
  readonly config: Pick<GridEngineConfig, 'environment' | 'parallelEnvironment'>
  readonly env: Readonly<Record<string, string>>
  readonly coresTotal: number
  /** Runs a Grid Engine command against this cluster, and returns its standard output. */
  command(argv: readonly string[], input?: string): Promise<string>
  stopMaster(): Promise<void>
  startMaster(): Promise<void>
  /** Cancels all jobs and waits until none is left. */
  clear(): Promise<void>
  stop(): Promise<void>
}

const timeoutMs = 300_000
const programs = '/usr/lib/gridengine'
const templates = '/usr/share/gridengine'
const installed = '/var/lib/gridengine'

/** Returns the missing prerequisites, or an empty list if a cluster can be started. */
export function gridEngineMissing(): string[] {
  return ['sge_qmaster', 'sge_execd', 'qsub', 'spoolinit', 'spooldefaults'].filter(
    (program) => !existsSync(join(programs, program)),
  )
}

interface Place {
  readonly root: string
  readonly env: Readonly<Record<string, string>>
  readonly host: string
}

/** @param directory an absolute, empty directory */
export async function startGridEngine(
  directory: string,
  options: GridEngineOptions = {},
): Promise<GridEngineCluster> {
  chmodSync(directory, 0o755)
  const root = join(directory, 'sge')
  const [qmasterPort = 0, execdPort = 0] = await freePorts(2)
  const env = {
    SGE_ROOT: root,
    SGE_CELL: 'default',
    TZ: process.env['TZ'] ?? '',
    SGE_QMASTER_PORT: String(qmasterPort),
    SGE_EXECD_PORT: String(execdPort),
    PATH: `${programs}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin`,
  }
  const place = { root, env, host: hostname() }
  const command = async (argv: readonly string[], input = ''): Promise<string> => {
    const { code, stdout, stderr } = await run(argv, { timeoutMs, input, env, cwd: root })
    if (code !== 0) throw new Error(`${argv.join(' ')} ended with ${code}: ${stderr || stdout}`)
    return stdout
  }
  const slots = options.slots ?? 4
  const ends: ((first: NodeJS.Signals) => Promise<void>)[] = []
  const exits = new Map<string, () => string | undefined>()
  const unless = (): string | undefined => [...exits.values()].map((exit) => exit()).find(Boolean)
  const daemon = async (program: string, pidFile: () => string): Promise<() => Promise<void>> => {
    await command([program])
    const pid = await eventually(() => Number(readFileSync(pidFile(), 'utf8').trim()))
    const born = readProcess(pid)?.born
    const gone = (): boolean => readProcess(pid)?.born !== born || born === undefined
    exits.set(program, () => (gone() ? `${program} has exited` : undefined))
    const end = async (first: NodeJS.Signals = 'SIGTERM'): Promise<void> => {
      const signal = (name: NodeJS.Signals): void => {
        if (!gone()) sendSignal(pid, name)
      }
      signal(first)
      await eventually(gone, { timeoutSeconds: 60 }).catch(() => signal('SIGKILL'))
      await eventually(gone)
    }
    ends.push(end)
    return end
  }
  const startMaster = async (): Promise<() => Promise<void>> => {
    const pidFile = join(root, 'spool/qmaster/qmaster.pid')
    // The pid file of the previous process would be mistaken for that of the new one.
    rmSync(pidFile, { force: true })
    const end = await daemon('sge_qmaster', () => pidFile)
    await eventually(async () => await command(['qconf', '-sh']).catch(() => undefined), { unless })
    return end
  }
  const clear = async (): Promise<void> => {
    await command(['qdel', '-u', '*']).catch(() => {})
    const none = async (): Promise<boolean> => (await command(['qstat', '-u', '*'])).trim() === ''
    await eventually(none)
  }
  const stop = async (): Promise<void> => {
    await clear().catch(() => {})
    // An orderly shutdown takes seconds, and saves only state that is about to be deleted.
    for (const end of ends.splice(0).toReversed()) await end('SIGKILL')
  }
  try {
    await prepareRoot(place, directory, options, command)
    if (options.lastJobId !== undefined) {
      writeFileSync(join(root, 'spool/qmaster/jobseqnum'), `${options.lastJobId}\n`)
    }
    let endMaster = await startMaster()
    await configure(place, directory, slots, options, command)
    await daemon('sge_execd', () => {
      const spool = join(root, 'spool/execd')
      return join(spool, readdirSync(spool)[0] ?? '', 'execd.pid')
    })
    const ready = async (): Promise<boolean> => {
      const text = await command(['qstat', '-f', '-xml'])
      return text.includes('<arch>lx-') && !/<state>[^<]*u/.test(text)
    }
    await eventually(ready, { unless })
    return {
      programs,
      root,
      env,
      command,
      clear,
      stop,
      coresTotal: slots,
      config: {
        environment: Object.fromEntries(
          Object.entries(env).filter(([name]) => name.startsWith('SGE_')),
        ),
        parallelEnvironment: 'smp',
      },
      stopMaster: async () => await endMaster(),
      async startMaster() {
        endMaster = await startMaster()
        await eventually(ready, { unless })
      },
    }
  } catch (cause) {
    const messages = join(root, 'spool/qmaster/messages')
    const log = existsSync(messages) ? readFileSync(messages, 'utf8').slice(-2_000) : '(no log)'
    await stop()
    throw new Error(`Grid Engine in ${directory} did not start; its log ends: ${log}`, { cause })
  }
}

type Command = (argv: readonly string[], input?: string) => Promise<string>

/**
 * Creates an SGE_ROOT with the installed programs, and a spool with their default configuration.
 */
async function prepareRoot(
  place: Place,
  directory: string,
  { loadReportSeconds = 40 }: GridEngineOptions,
  command: Command,
): Promise<void> {
  const { root, host } = place
  // When a job ends, Grid Engine kills all processes with its supplementary group. Clusters that
  // run at the same time therefore need separate ranges.
  const firstGid = 1_000_000 + Number(place.env['SGE_QMASTER_PORT']) * 100
  const common = join(root, 'default/common')
  for (const path of [common, join(root, 'spool/qmaster'), join(root, 'spool/execd')]) {
    mkdirSync(path, { recursive: true, mode: 0o755 })
  }
  for (const name of ['bin', 'util', 'utilbin', 'lib']) {
    symlinkSync(join(installed, name), join(root, name))
  }
  const spooling = `${common};${join(root, 'spool/qmaster')}`
  writeFileSync(
    join(common, 'bootstrap'),
    [
      `admin_user ${userInfo().username}`,
      'default_domain none',
      'ignore_fqdn false',
      'spooling_method classic',
      'spooling_lib libspoolc',
      `spooling_params ${spooling}`,
      `binary_path ${programs}`,
      `qmaster_spool_dir ${join(root, 'spool/qmaster')}`,
      'security_mode none',
      'listener_threads 2',
      'worker_threads 2',
      'scheduler_threads 1',
      '',
    ].join('\n'),
  )
  writeFileSync(join(common, 'act_qmaster'), `${host}\n`)
  // Grid Engine does forward and reverse lookups, and must treat all names of this machine as one
  // host.
  writeFileSync(join(common, 'host_aliases'), `${ownNames(host).join(' ')}\n`)
  const configuration = readFileSync(join(templates, 'default-configuration'), 'utf8')
    .replace(/^execd_spool_dir.*/m, `execd_spool_dir ${join(root, 'spool/execd')}`)
    .replace(/^mailer.*/m, 'mailer /bin/true')
    .replace(/^load_report_time.*/m, `load_report_time 00:00:${loadReportSeconds}`)
    .replace(/^min_uid.*/m, 'min_uid 0')
    .replace(/^min_gid.*/m, 'min_gid 0')
    .replace(/^gid_range.*/m, `gid_range ${firstGid}-${firstGid + 99}`)
    .replace(
      /^reporting_params.*/m,
      'reporting_params accounting=true reporting=false ' +
        'flush_time=00:00:01 joblog=false sharelog=00:00:00',
    )
  writeFileSync(join(directory, 'configuration'), configuration)
  const resources = join(templates, 'util/resources')
  await command([join(programs, 'spoolinit'), 'classic', 'libspoolc', spooling, 'init'])
  const defaults = join(programs, 'spooldefaults')
  await command([defaults, 'configuration', join(directory, 'configuration')])
  await command([defaults, 'complexes', join(resources, 'centry')])
  await command([defaults, 'usersets', join(resources, 'usersets')])
  await command([defaults, 'managers', userInfo().username])
}

async function configure(
  { host }: Place,
  directory: string,
  slots: number,
  options: GridEngineOptions,
  command: Command,
): Promise<void> {
  const file = (name: string, text: string): string => {
    const path = join(directory, name)
    writeFileSync(path, text)
    return path
  }
  // The administrative host exists from the start.
  await command(['qconf', '-ah', host]).catch(() => {})
  await command(['qconf', '-as', host])
  if (options.complexes) {
    const before = await command(['qconf', '-sc'])
    await command(['qconf', '-Mc', file('complexes', `${before}${options.complexes.join('\n')}\n`)])
  }
  await command([
    'qconf',
    '-Ae',
    file(
      'host',
      [
        `hostname ${host}`,
        'load_scaling NONE',
        `complex_values ${options.complexValues ?? 'NONE'}`,
        'user_lists NONE',
        'xuser_lists NONE',
        'projects NONE',
        'xprojects NONE',
        'usage_scaling NONE',
        'report_variables NONE',
        '',
      ].join('\n'),
    ),
  ])
  await command(['qconf', '-Ap', join(templates, 'util/resources/pe/smp')])
  const queue = (await command(['qconf', '-sq']))
    .replace(/^qname.*/m, 'qname main')
    .replace(/^hostlist.*/m, `hostlist ${host}`)
    .replace(/^load_thresholds.*/m, 'load_thresholds NONE')
    .replace(/^pe_list.*/m, 'pe_list smp')
    .replace(/^slots.*/m, `slots ${slots}`)
    .replace(/^h_rt.*/m, 'h_rt 24:00:00')
  await command(['qconf', '-Aq', file('queue', queue)])
  const scheduling = (await command(['qconf', '-ssconf']))
    .replace(/^schedule_interval.*/m, 'schedule_interval 0:0:1')
    .replace(/^flush_submit_sec.*/m, 'flush_submit_sec 1')
    .replace(/^flush_finish_sec.*/m, 'flush_finish_sec 1')
  await command(['qconf', '-Msconf', file('scheduling', scheduling)])
}

function ownNames(host: string): string[] {
  const lines = readFileSync('/etc/hosts', 'utf8')
    .split('\n')
    .map((line) => line.replace(/#.*/, '').trim().split(/\s+/))
  const own = lines.filter(
    ([address = '', ...names]) =>
      names.length > 0 &&
      !address.includes(':') &&
      (address === '127.0.0.1' || names.includes(host)),
  )
  return [...new Set([host, ...own.flatMap(([, ...names]) => names)])]
}

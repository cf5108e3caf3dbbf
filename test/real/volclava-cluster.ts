// Runs a private one-node cluster of volclava, the open descendant of LSF, from the installation
// that GRIDNODE_TEST_VOLCLAVA_PREFIX names. All its files are in one directory.
//
// The caller is root in private network and PID namespaces, with which the daemons end: their listen
// address cannot be configured. The host name resolves to a local address outside 127.0.0.0/8.

import { chmodSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { run } from '../../node/scheduler/processes/exec.ts'
import { eventually } from '../harness.ts'

export interface VolclavaOptions {
  /** Default: GRIDNODE_TEST_VOLCLAVA_PREFIX. */
  readonly prefix?: string
  /** Default: 4. */
  readonly slots?: number
  /** Additional lines of lsf.conf. */
  readonly conf?: readonly string[]
  /** Additional lines of lsb.params. */
  readonly parameters?: readonly string[]
  /** The lines of each queue. The first queue is the default. Default: `normal`. */
  readonly queues?: Readonly<Record<string, readonly string[]>>
}

export interface VolclavaCluster {
  /** The directory of the commands. */
  readonly programs: string
  /** The variables that a site's profile sets, apart from PATH. */
  readonly env: Readonly<Record<string, string>>
  readonly coresTotal: number
  /** Runs a command as root, and returns its standard output. */
  command(argv: readonly string[]): Promise<string>
}

/** @param directory an absolute, empty directory that all users can reach */
export async function startVolclava(
  directory: string,
  options: VolclavaOptions = {},
): Promise<VolclavaCluster> {
  const { prefix = process.env['GRIDNODE_TEST_VOLCLAVA_PREFIX'], slots = 4 } = options
  if (prefix === undefined) throw new Error('GRIDNODE_TEST_VOLCLAVA_PREFIX is not set')
  // As in IBM's product, only the profile has the directories of the programs.
  const env = {
    LSF_ENVDIR: directory,
    LSF_BINDIR: join(prefix, 'bin'),
    LSF_SERVERDIR: join(prefix, 'sbin'),
    LSF_LIBDIR: join(prefix, 'lib'),
  }
  const PATH = `${env.LSF_BINDIR}:${env.LSF_SERVERDIR}:/usr/bin:/bin`
  const command = async (argv: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await run(argv, {
      timeoutMs: 60_000,
      env: { ...env, PATH, LSB_NTRIES: '1' },
      input: '',
      cwd: '/',
    })
    if (code !== 0) throw new Error(`${argv.join(' ')} ended with ${code}: ${stderr || stdout}`)
    return stdout
  }
  chmodSync(directory, 0o755)
  for (const name of ['log', 'work/logdir']) mkdirSync(join(directory, name), { recursive: true })
  for (const [name, lines] of Object.entries(configuration(directory, slots, options))) {
    writeFileSync(join(directory, name), `${lines.join('\n')}\n`)
  }
  const shows = async (program: string, text: string): Promise<unknown> =>
    eventually(async () => (await command([program]).catch(() => '')).includes(text), {
      timeoutSeconds: 90,
    })
  const start = async (daemon: string): Promise<unknown> =>
    command(['setsid', '--wait', 'sh', '-c', `${daemon} >/dev/null 2>&1`])
  try {
    await command(['chown', '-R', administrator, directory])
    await start('lim')
    await shows('lsid', 'master name')
    await start('res')
    await start('sbatchd')
    await shows('bhosts', ' ok ')
  } catch (cause) {
    const logs = readdirSync(join(directory, 'log')).map((name) =>
      readFileSync(join(directory, 'log', name), 'utf8').slice(-1_000),
    )
    throw new Error(`volclava did not start; its logs end: ${logs.join('\n')}`, { cause })
  }
  return { programs: env.LSF_BINDIR, env, coresTotal: slots, command }
}

/** An account that every system has. */
const administrator = 'daemon'

function configuration(
  directory: string,
  slots: number,
  { conf = [], parameters = [], queues = { normal: [] } }: VolclavaOptions,
): Record<string, readonly string[]> {
  return {
    'lsf.conf': [
      `LSF_CONFDIR=${directory}`,
      `LSB_CONFDIR=${directory}`,
      `LSB_SHAREDIR=${directory}/work`,
      `LSF_LOGDIR=${directory}/log`,
      'LSF_LIM_PORT=6322',
      'LSF_RES_PORT=6323',
      'LSB_MBD_PORT=6324',
      'LSB_SBD_PORT=6325',
      'LSF_AUTH=eauth',
      'LSB_MAILPROG=/bin/true',
      // As in the installed lsf.conf. Without it, sbatchd waits for pim at each event of a job.
      'LSF_PIM_SLEEPTIME_UPDATE=y',
      ...conf,
    ],
    'lsf.shared': [
      ...section('Cluster', 'ClusterName', 'test'),
      ...section('HostType', 'TYPENAME', 'linux'),
      ...section('HostModel', 'MODELNAME CPUFACTOR ARCHITECTURE', 'pc 100 (x86_64)'),
      ...section(
        'Resource',
        'RESOURCENAME TYPE INTERVAL INCREASING DESCRIPTION',
        'cs Boolean () () (Compute node)',
      ),
    ],
    'lsf.cluster.test': [
      ...section('ClusterAdmins', `Administrators = ${administrator}`),
      ...section(
        'Host',
        'HOSTNAME model type server r1m RESOURCES',
        `${hostname()} pc linux 1 - (cs)`,
      ),
    ],
    'lsb.hosts': section('Host', 'HOST_NAME MXJ', `default ${slots}`),
    'lsb.users': [],
    'lsb.params': section(
      'Parameters',
      `DEFAULT_QUEUE = ${Object.keys(queues)[0]}`,
      'MBD_SLEEP_TIME = 1',
      'SBD_SLEEP_TIME = 1',
      'JOB_ACCEPT_INTERVAL = 0',
      ...parameters,
    ),
    'lsb.queues': Object.entries(queues).flatMap(([name, lines]) =>
      section('Queue', `QUEUE_NAME = ${name}`, ...lines),
    ),
  }
}

function section(name: string, ...lines: readonly string[]): string[] {
  return [`Begin ${name}`, ...lines, `End ${name}`]
}

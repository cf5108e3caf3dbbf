// Configures and starts a one-node OpenPBS from the installation that GRIDNODE_TEST_OPENPBS_PREFIX
// names. It writes /etc/pbs.conf and uses the default ports, so it runs only as root in a machine
// of the campus (test/campus/machine.ts), whose end also ends the daemons.
//
// The host name must resolve to an address outside 127/8. Umask, memory enforcement and job
// directories keep the defaults of PBS.

import { spawnSync } from 'node:child_process'
import {
  appendFileSync,
  chmodSync,
  closeSync,
  openSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { eventually } from '../harness.ts'

export interface OpenPbsOptions {
  /** Default: 4. */
  readonly cpus?: number
  /** Default: that of the machine. */
  readonly memoryMib?: number
}

export function openPbsPrefix(): string {
  const prefix = process.env['GRIDNODE_TEST_OPENPBS_PREFIX']
  if (!prefix) throw new Error('set GRIDNODE_TEST_OPENPBS_PREFIX to an installation of OpenPBS')
  return prefix
}

/**
 * Returns the variables of a user's profile.
 *
 * @param directory an absolute, empty directory
 */
export async function startOpenPbs(
  directory: string,
  { cpus = 4, memoryMib }: OpenPbsOptions = {},
): Promise<{ readonly env: Readonly<Record<string, string>> }> {
  if (!readFileSync('/proc/1/cmdline', 'utf8').includes('boot-machine'))
    throw new Error('OpenPBS starts only in a machine of the campus')
  const [prefix, host, home] = [openPbsPrefix(), hostname(), join(directory, 'pbs')]
  const [node] = host.split('.')
  const env = { PATH: `/usr/local/sbin:/usr/local/bin:${prefix}/bin:/usr/sbin:/usr/bin:/sbin:/bin` }
  // A daemon would keep a pipe open.
  const shell = (script: string): string => {
    const log = join(directory, 'command.log')
    const fd = openSync(log, 'w')
    const { status } = spawnSync('setsid', ['-w', 'sh', '-ec', script], {
      env,
      cwd: '/',
      stdio: ['ignore', fd, fd],
      timeout: 400_000,
    })
    closeSync(fd)
    const output = readFileSync(log, 'utf8')
    if (status !== 0) throw new Error(`${script} ended with ${status}: ${output}`)
    return output
  }
  chmodSync(directory, 0o755)
  const settings = [
    `PBS_SERVER=${host}`,
    `PBS_EXEC=${prefix}`,
    `PBS_HOME=${home}`,
    'PBS_CORE_LIMIT=0',
    ...['SERVER', 'SCHED', 'COMM', 'MOM'].map((daemon) => `PBS_START_${daemon}=1`),
  ]
  writeFileSync('/etc/pbs.conf', `${settings.join('\n')}\n`)
  // su(1) needs the entry in /etc/shadow.
  shell(`grep -q ^postgres: /etc/shadow || echo 'postgres:*:::::::' >>/etc/shadow
    install -d -o postgres /run/postgresql
    ${prefix}/libexec/pbs_habitat`)
  appendFileSync(join(home, 'mom_priv/config'), '$usecp *:/ /\n')
  appendFileSync(join(home, 'datastore/postgresql.conf'), 'fsync = off\n')
  shell(`for daemon in comm mom sched server; do ${prefix}/sbin/pbs_$daemon; done`)
  await eventually(() => /state = free/.test(shell('pbsnodes -a')))
  const directives = [
    'set server job_history_enable = true',
    'set server scheduler_iteration = 5',
    `set node ${node} resources_available.ncpus = ${cpus}`,
    ...(memoryMib ? [`set node ${node} resources_available.mem = ${memoryMib}mb`] : []),
  ]
  shell(directives.map((one) => `qmgr -c '${one}'`).join('\n'))
  // The first job has the ID 0, which is not a job number of gridnode.
  shell(`qdel $(su postgres -c '${prefix}/bin/qsub -f -h -- /bin/true')`)
  return { env }
}

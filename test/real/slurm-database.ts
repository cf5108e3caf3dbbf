// Runs the accounting of a private Slurm cluster: a MariaDB that listens only on a socket, and a
// slurmdbd on 127.0.0.1, with all files in the cluster's directory.
//
// Invariant: no file of an installed MariaDB is read or written.

import { mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { hostname, userInfo } from 'node:os'
import { join } from 'node:path'
import { eventually } from '../harness.ts'
import { pluginDirectory } from './debian/slurm-installation.ts'
import { freePorts } from './free-ports.ts'

/** Runs a program that daemonizes and writes its pid to the file. */
export type StartDaemon = (
  argv: readonly string[],
  pidFile: string,
  environment?: Readonly<Record<string, string>>,
) => Promise<Daemon>

export interface Daemon {
  end(): Promise<void>
  /** Sends a signal to the process, if it still exists. */
  signal(name: NodeJS.Signals): void
}

export interface SlurmDatabase {
  /** Lines of slurm.conf. */
  readonly configuration: readonly string[]
  readonly mariadbd: Daemon
  readonly slurmdbd: Daemon
}

export const databasePrograms = ['mariadbd', 'mariadb-install-db', 'slurmdbd', 'sacctmgr', 'sacct']

/** @param directory the directory of a cluster whose munged is running */
export async function startSlurmDatabase(
  directory: string,
  {
    daemon,
    command,
  }: {
    readonly daemon: StartDaemon
    readonly command: (argv: readonly string[]) => Promise<string>
  },
): Promise<SlurmDatabase> {
  const inDatabase = (name: string): string => join(directory, 'database', name)
  const { username } = userInfo()
  mkdirSync(inDatabase(''), { mode: 0o700 })
  const common = [
    '--innodb-log-file-size=8M',
    '--innodb-buffer-pool-size=32M',
    // At startup, MariaDB deletes the temporary tables there, also those of other servers.
    `--tmpdir=${inDatabase('')}`,
  ]
  await command([
    'mariadb-install-db',
    '--no-defaults',
    `--datadir=${inDatabase('data')}`,
    `--user=${username}`,
    '--auth-root-authentication-method=normal',
    '--skip-test-db',
    ...common,
  ])
  const socket = inDatabase('socket')
  const mariadbd = await daemon(
    [
      // The program does not daemonize, so it would keep the caller's pipes open.
      'sh',
      '-c',
      'setsid -f "$@" >/dev/null 2>&1',
      'sh',
      'mariadbd',
      '--no-defaults',
      `--datadir=${inDatabase('data')}`,
      `--user=${username}`,
      `--socket=${socket}`,
      '--skip-networking',
      `--pid-file=${inDatabase('pid')}`,
      `--log-error=${inDatabase('log')}`,
      '--innodb-flush-log-at-trx-commit=0',
      ...common,
    ],
    inDatabase('pid'),
  )
  const [port = 0] = await freePorts(1)
  const configuration = join(directory, 'slurmdbd.conf')
  writeFileSync(
    configuration,
    `${[
      `DbdHost=${hostname()}`,
      'DbdAddr=127.0.0.1',
      `DbdPort=${port}`,
      'CommunicationParameters=NoInAddrAny',
      `SlurmUser=${username}`,
      'AuthType=auth/munge',
      `AuthInfo=socket=${join(directory, 'munge/socket')}`,
      `PidFile=${join(directory, 'run/slurmdbd.pid')}`,
      `LogFile=${join(directory, 'log/slurmdbd.log')}`,
      ...pluginDirectory(),
      'StorageType=accounting_storage/mysql',
      'StorageHost=localhost',
      'StorageUser=root',
      'StorageLoc=slurm_accounting',
    ].join('\n')}\n`,
    { mode: 0o600 },
  )
  const environment = { SLURM_CONF: join(directory, 'slurm.conf'), MYSQL_UNIX_PORT: socket }
  const slurmdbd = await daemon(['slurmdbd'], join(directory, 'run/slurmdbd.pid'), environment)
  // slurmdbd first creates its tables, and slurmctld starts only if slurmdbd responds.
  await eventually(() => answers(port))
  return {
    mariadbd,
    slurmdbd,
    configuration: [
      'AccountingStorageType=accounting_storage/slurmdbd',
      'AccountingStorageHost=127.0.0.1',
      `AccountingStoragePort=${port}`,
      // The connection to slurmdbd needs its own setting for the munge socket.
      `AccountingStoragePass=${join(directory, 'munge/socket')}`,
    ],
  }
}

async function answers(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1')
  const connected = Promise.withResolvers<boolean>()
  socket.once('connect', () => connected.resolve(true))
  socket.once('error', () => connected.resolve(false))
  try {
    return await connected.promise
  } finally {
    socket.destroy()
  }
}

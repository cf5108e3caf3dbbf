// Starts a real sshd for the test, on loopback. It runs as the account that may log in to it.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, copyFileSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { assert, type Context } from '../../harness.ts'
import { withReadableCheckout } from '../../readable-tree.ts'
import { freePort } from '../../real/free-ports.ts'
import { answers } from './web-server.ts'

export interface Account {
  readonly name: string
  /** A command prefix that runs a command as this account, in the same process. */
  readonly within: readonly string[]
}

/**
 * Returns an unprivileged account: the current one, or a temporary one if the tests run as root.
 */
export function openAccount(ctx: Context): Account {
  if (process.getuid?.() !== 0) return { name: userInfo().username, within: [] }
  const name = `gw${process.pid}`
  const made = spawnSync('useradd', ['--no-create-home', '--user-group', name])
  assert.equal(made.status, 0, String(made.stderr))
  ctx.after(() => {
    spawnSync('userdel', [name])
  })
  const within = [
    ...withReadableCheckout(ctx),
    'setpriv',
    '--reuid',
    name,
    '--regid',
    name,
    '--clear-groups',
    '--',
  ]
  return { name, within }
}

/** Returns the leading `ssh` arguments that connect to the server as that account. */
export async function openSshServer(
  ctx: Context,
  account: Account,
  settings: readonly string[] = [],
): Promise<readonly string[]> {
  const program = '/usr/sbin/sshd'
  if (spawnSync(program, ['-V']).error) ctx.skip('needs the program sshd')
  const [folder, port] = [ctx.tmp(), await freePort()]
  for (const name of ['host', 'user']) {
    spawnSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(folder, name)])
  }
  copyFileSync(join(folder, 'user.pub'), join(folder, 'authorized'))
  writeFileSync(
    join(folder, 'config'),
    [
      `Port ${port}`,
      'ListenAddress 127.0.0.1',
      `HostKey ${join(folder, 'host')}`,
      'UsePAM no',
      `AuthorizedKeysFile ${join(folder, 'authorized')}`,
      'StrictModes no',
      'PidFile none',
      ...settings,
      '',
    ].join('\n'),
  )
  if (account.within.length > 0) {
    const id = (flag: string): number =>
      Number(spawnSync('id', [flag, account.name], { encoding: 'utf8' }).stdout)
    for (const name of ['', 'host', 'config', 'authorized']) {
      chownSync(join(folder, name), id('-u'), id('-g'))
    }
  }
  const words = [...account.within, program, '-D', '-e', '-f', join(folder, 'config')]
  const child = spawn(words[0]!, words.slice(1), { stdio: 'ignore' })
  const ended = once(child, 'exit')
  ctx.after(async () => {
    child.kill('SIGTERM')
    await ended
  })
  await answers(port, child)
  return [
    '-F',
    'none',
    '-p',
    String(port),
    '-i',
    join(folder, 'user'),
    '-o',
    'BatchMode=yes',
    '-o',
    'StrictHostKeyChecking=no',
    '-o',
    `UserKnownHostsFile=${join(folder, 'known')}`,
    '-o',
    'ExitOnForwardFailure=yes',
    '-o',
    'LogLevel=ERROR',
  ]
}

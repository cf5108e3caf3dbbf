// Starts an sshd with its own keys at the far end of a line, for baselines that use scp, rsync and ssh.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../e2e/command.ts'
import { assert, eventually, exitOf, type Context } from '../../harness.ts'
import type { Line } from '../../wan/line.ts'

export interface Ssh {
  copy(source: string, target: string): Promise<void>
  run(script: string): Promise<void>
  sync(source: string, target: string): Promise<void>
}

export async function openSsh(ctx: Context, { ends: [near, far] }: Line): Promise<Ssh> {
  const key = join(ctx.tmp(), 'key')
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key])
  mkdirSync('/run/sshd', { recursive: true })
  const sshd = spawn(far.within[0]!, [
    ...far.within.slice(1),
    '/usr/sbin/sshd',
    '-D',
    '-e',
    '-f',
    '/dev/null',
    '-h',
    key,
    ...options(`ListenAddress=${far.address}`, `AuthorizedKeysFile=${key}.pub`, 'PidFile=none'),
    ...options('StrictModes=no', 'PasswordAuthentication=no', 'Subsystem=sftp internal-sftp'),
  ])
  const exited = once(sshd, 'exit')
  ctx.after(async () => {
    sshd.kill()
    await exited
  })
  let log = ''
  sshd.stderr.on('data', (text) => (log += text))
  await eventually(() => log.includes('listening'), { what: 'sshd listens', unless: exitOf(sshd) })
  const login = [
    '-q',
    '-F',
    '/dev/null',
    '-i',
    key,
    ...options('StrictHostKeyChecking=no', 'UserKnownHostsFile=/dev/null'),
    ...options('IdentitiesOnly=yes', 'BatchMode=yes'),
  ]
  const client = async (...argv: string[]): Promise<void> => {
    const { code, err } = await run(near.within[0]!, [...near.within.slice(1), ...argv])
    assert.equal(code, 0, `${err}${log}`)
  }
  return {
    copy: (source, target) => client('scp', ...login, source, `${far.address}:${target}`),
    run: (script) => client('ssh', ...login, far.address, script),
    sync: (source, target) =>
      client('rsync', '-az', '-e', `ssh ${login.join(' ')}`, source, `${far.address}:${target}`),
  }
}

function options(...all: string[]): string[] {
  return all.flatMap((one) => ['-o', one])
}

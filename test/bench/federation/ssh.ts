// Starts an sshd with its own keys at the far end of a line, for baselines that use scp, rsync and ssh.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../e2e/command.ts'
import { assert, eventually, exitOf, type Context } from '../../harness.ts'
import type { Line } from '../../wan/line.ts'
import { cpuSecondsOf } from './machine-usage.ts'

export interface Ssh {
  copy(source: string, target: string): Promise<void>
  run(script: string): Promise<void>
  sync(source: string, target: string): Promise<void>
  /** Runs `rsync -a`, and returns the CPU time of both ends. No other child may exit meanwhile. */
  cpuSecondsOfSync(source: string, target: string): Promise<number>
}

export async function openSsh(
  ctx: Context,
  { ends: [near, far] }: Pick<Line, 'ends'>,
): Promise<Ssh> {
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
  const sessionsEnd = () =>
    eventually(() => spawnSync('pgrep', ['-P', String(sshd.pid)]).status === 1, {
      what: 'the sessions end',
    })
  ctx.after(async () => {
    // A session that loses its line keeps the pipes of this process open for a quarter of an hour.
    await sessionsEnd()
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
  const rsync = (flags: string, source: string, target: string): Promise<void> =>
    client('rsync', flags, '-e', `ssh ${login.join(' ')}`, source, `${far.address}:${target}`)
  const cpuSeconds = (): number =>
    [process.pid, sshd.pid]
      .map((pid) => cpuSecondsOf(readFileSync(`/proc/${pid}/stat`, 'utf8'), 'children'))
      .reduce((sum, one) => sum + one)
  return {
    copy: (source, target) => client('scp', ...login, source, `${far.address}:${target}`),
    run: (script) => client('ssh', ...login, far.address, script),
    sync: (source, target) => rsync('-az', source, target),
    async cpuSecondsOfSync(source, target) {
      const before = cpuSeconds()
      await rsync('-a', source, target)
      await sessionsEnd()
      return cpuSeconds() - before
    },
  }
}

function options(...all: string[]): string[] {
  return all.flatMap((one) => ['-o', one])
}

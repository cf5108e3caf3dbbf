// Tests the lock of a data directory, with real processes.

import { spawn, type ChildProcess } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { acquireLock, lockName } from '../../../node/site/lock.ts'
import { assert, eventually, exitOf, suite, type Context } from '../../harness.ts'

const program = fileURLToPath(new URL('programs/hold-lock.ts', import.meta.url))

interface Runner {
  readonly child: ChildProcess
  readonly said: () => string
  readonly gone: Promise<void>
}

function start(ctx: Context, ...args: string[]): Runner {
  const child = spawn(process.execPath, [program, ...args], { stdio: ['pipe', 'pipe', 'inherit'] })
  let said = ''
  child.stdout?.on('data', (chunk: Buffer) => {
    said += chunk.toString()
  })
  const gone = new Promise<void>((resolve) => child.once('close', () => resolve()))
  ctx.after(async () => {
    child.kill('SIGKILL')
    await gone
  })
  return { child, said: () => said, gone }
}

const t = suite('lock on the data directory')

t('refuses a second daemon, and names the process that holds the lock', async (ctx) => {
  const directory = ctx.tmp()
  const first = start(ctx, directory)
  await eventually(() => first.said() === 'locked\n', { unless: exitOf(first.child) })
  const error = assert.throws(
    () => acquireLock(directory),
    /already running on .*: process \d+, since 20/,
  )
  assert.match(error.message, `process ${first.child.pid},`)
  assert.match(error.message, "stop it with 'gridnode stop'")
  const second = start(ctx, directory)
  await second.gone
  assert.equal(second.child.exitCode, 3)
})

t('can be acquired again after its holder is killed with kill -9 or releases it', async (ctx) => {
  const directory = ctx.tmp()
  for (let round = 0; round < 3; round++) {
    const holder = start(ctx, directory)
    await eventually(() => holder.said() === 'locked\n', { unless: exitOf(holder.child) })
    holder.child.kill('SIGKILL')
    await holder.gone
  }
  const lock = acquireLock(directory)
  assert.throws(() => acquireLock(directory), new RegExp(`process ${process.pid},`))
  lock.release()
  lock.release()
  acquireLock(directory).release()
  assert.equal(readdirSync(join(directory, lockName)).length, 1)
})

t('only one of many processes acquires a stale lock', async (ctx) => {
  const directory = ctx.tmp()
  const dead = start(ctx, directory)
  await eventually(() => dead.said() === 'locked\n', { unless: exitOf(dead.child) })
  dead.child.kill('SIGKILL')
  await dead.gone
  const crowd = Array.from({ length: 6 }, () => start(ctx, directory, 'wait'))
  await eventually(() => crowd.every((one) => one.said() === 'ready\n'))
  for (const one of crowd) one.child.stdin?.write('go\n')
  await eventually(() => crowd.every((one) => one.said().split('\n').length === 3))
  const winners = crowd.filter((one) => one.said().includes('locked'))
  assert.equal(winners.length, 1)
  for (const one of crowd) {
    if (one !== winners[0]) assert.match(one.said(), /already running on .*: process /)
  }
})

t('treats the lock as stale if its process id was reused, or after a reboot', async (ctx) => {
  const directory = ctx.tmp()
  const holder = start(ctx, directory)
  await eventually(() => holder.said() === 'locked\n', { unless: exitOf(holder.child) })
  const folder = join(directory, lockName)
  const path = join(folder, readdirSync(folder).at(-1) ?? '')
  const said = JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>
  // A live process, but not the one that took the lock.
  writeFileSync(path, JSON.stringify({ ...said, startTicks: '1' }))
  acquireLock(directory).release()
  writeFileSync(join(folder, '50'), JSON.stringify({ ...said, bootId: 'another' }))
  acquireLock(directory).release()
  writeFileSync(join(folder, '60'), JSON.stringify(said))
  assert.throws(() => acquireLock(directory), /already/)
})

t('a lock held on another machine is valid while its holder keeps touching the file', (ctx) => {
  const directory = ctx.tmp()
  const lock = acquireLock(directory)
  const folder = join(directory, lockName)
  const said = JSON.parse(readFileSync(join(folder, '1'), 'utf8')) as Record<string, unknown>
  lock.release()
  const path = join(folder, '9')
  const hold = (changes: object): void =>
    writeFileSync(path, JSON.stringify({ ...said, startTicks: '1', ...changes }))
  hold({ machine: 'other 12ab', bootId: 'another' })
  assert.throws(() => acquireLock(directory), /on machine other or in a container/)
  // Another container on this machine: the same boot, but another PID namespace.
  hold({ bootId: `${String(said['bootId']).split(' ')[0]} pid:[1]` })
  assert.throws(() => acquireLock(directory), /in a container there/)
  const longAgo = Date.now() / 1000 - 600
  utimesSync(path, longAgo, longAgo)
  acquireLock(directory).release()
  rmSync(folder, { recursive: true })
  mkdirSync(folder)
  // This machine after a reboot.
  hold({ bootId: 'another' })
  acquireLock(directory).release()
})

t(
  'an empty lock file does not prevent locking, and a path that is not a directory is reported',
  (ctx) => {
    const directory = ctx.tmp()
    mkdirSync(join(directory, lockName))
    writeFileSync(join(directory, lockName, '7'), '')
    const lock = acquireLock(directory)
    rmSync(directory, { recursive: true })
    lock.release()
    writeFileSync(directory, 'a file')
    assert.throws(() => acquireLock(directory), /cannot lock .*(ENOTDIR|EEXIST)/)
  },
)

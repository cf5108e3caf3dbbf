// Tests the locks in a shared home with real processes, some of them in other pid namespaces.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { lock } from '../../../cli/base/lock-file.ts'
import { holderName } from '../../../cli/base/lock-holder.ts'
import { sleep } from '../../../cli/base/terminal.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'

const t = suite('locks in a shared home')
const cli = join(import.meta.dirname, '../../../cli')
const unshare = ['--user', '--map-root-user', '--pid', '--fork', '--kill-child']
const holding = `
  await lock('lock', terminal, 0)
  console.log('held')
  process.stdin.on('data', () => {
    confirmLocks()
    writeFileSync('written', '')
    process.exit(0)
  })`

function start(ctx: Context, home: string, body: string, where: 'here' | 'namespace' = 'here') {
  if (where === 'namespace' && spawnSync('unshare', [...unshare, 'true']).status !== 0) {
    ctx.skip('needs pid namespaces')
  }
  const program = `
    import { writeFileSync } from 'node:fs'
    import { confirmLocks, lock } from '${cli}/base/lock-file.ts'
    import { processTerminal } from '${cli}/base/terminal.ts'
    const terminal = processTerminal()
    ${body}`
  const node = [process.execPath, '--input-type=module', '-e', program]
  const [command, ...args] = where === 'here' ? node : ['unshare', ...unshare, ...node]
  const child = spawn(command!, args, { cwd: home, env: { HOME: home, PATH: '/usr/bin:/bin' } })
  ctx.after(() => void child.kill('SIGKILL'))
  let err = ''
  child.stderr.on('data', (bytes: Buffer) => (err += bytes.toString()))
  const ended = once(child.stderr, 'close').then(async () => {
    await eventually(() => (child.exitCode ?? child.signalCode) !== null)
    return { code: child.exitCode, err }
  })
  return { child, ended, ready: Promise.race([once(child.stdout, 'data'), ended]) }
}

/** Acquires the lock in virtual time. Returns that time in seconds, or undefined on a refusal. */
async function secondsToLock(home: string): Promise<number | undefined> {
  let ms = 0
  const terminal = { nowEpochMs: () => 0, sleep: async (more: number) => void (ms += more) }
  const release = await lock(join(home, 'lock'), terminal, 0)
  release?.()
  return release && Math.round(ms / 1_000)
}

t('a lock is held until its local holder is killed, and is then free immediately', async (ctx) => {
  const home = ctx.tmp()
  const { child, ready, ended } = start(ctx, home, holding)
  await ready
  assert.equal(await secondsToLock(home), undefined)
  child.kill('SIGKILL')
  await ended
  assert.equal([await secondsToLock(home), readdirSync(home)], [0, []])
})

t('a holder in another pid namespace keeps its lock while it renews it', async (ctx) => {
  const home = ctx.tmp()
  const { child, ready, ended } = start(ctx, home, holding, 'namespace')
  await ready
  assert.equal(await lock(join(home, 'lock'), { nowEpochMs: Date.now, sleep }, 0), undefined)
  child.kill('SIGKILL')
  await ended
  assert.equal(await secondsToLock(home), 30)
})

t('a stopped holder loses its lock, and exits before its next write', async (ctx) => {
  const home = ctx.tmp()
  // The holder's clock also passes the virtual lease.
  const later = `process.stdin.on('data', () => (Date.now = () => Infinity))`
  const { child, ready, ended } = start(ctx, home, later + holding)
  await ready
  child.kill('SIGSTOP')
  await eventually(() => /^State:\s+T/m.test(readFileSync(`/proc/${child.pid}/status`, 'utf8')))
  assert.equal(await secondsToLock(home), 30)
  child.stdin.write('write\n')
  child.kill('SIGCONT')
  assert.match((await ended).err, 'lost the lock')
  assert.equal([child.exitCode, existsSync(join(home, 'written'))], [1, false])
})

t('a pid counts only on its node, in its boot and with its start time', async (ctx) => {
  const fields = { machine: 0, namespace: 1, boot: 2, born: 4 }
  const seconds: Record<string, number | undefined> = {}
  for (const [field, at] of Object.entries(fields)) {
    const home = ctx.tmp()
    mkdirSync(join(home, 'lock'))
    writeFileSync(join(home, 'lock', holderName().split('-').with(at, '1').join('-')), '')
    seconds[field] = await secondsToLock(home)
  }
  assert.equal(seconds, { machine: 30, namespace: 30, boot: 0, born: 0 })
})

t('two pid namespaces append each task once, and merge one at a time', async (ctx) => {
  const home = ctx.tmp()
  const body = `
    import { once } from 'node:events'
    import { mkdir, rmdir } from 'node:fs/promises'
    import { appendOutput } from '${cli}/results/append-output.ts'
    import { openRecords } from '${cli}/results/records.ts'
    const records = openRecords({ ...terminal, nowEpochMs: () => 0 })
    console.log('ready')
    await once(process.stdin.resume(), 'end')
    for (let task = 0; task < 24; task++) {
      const append = { record: { job: 'a' }, task, key: '', target: 't.csv' }
      await appendOutput(records, append, (handle) => handle.writeFile(task + '\\n'))
      const release = await records.lockFiles()
      await mkdir('merging')
      await terminal.sleep(5)
      await rmdir('merging')
      release()
    }`
  const nodes = [1, 2].map(() => start(ctx, home, body, 'namespace'))
  for (const { ready } of nodes) await ready
  for (const { child } of nodes) child.stdin.end()
  for (const { ended } of nodes) assert.equal(await ended, { code: 0, err: '' })
  const lines = Array.from({ length: 24 }, (_, task) => `${task}\n`)
  assert.equal(readFileSync(join(home, 't.csv'), 'utf8'), lines.join(''))
})

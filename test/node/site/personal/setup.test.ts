// Tests how a personal site is created, adjusted and found.

import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import {
  currentValues,
  setDefaults,
  setKeys,
  type KeyValues,
} from '../../../../node/config/files/edit.ts'
import { sandboxForTar } from '../../../../node/data/unpack-sandbox.ts'
import { removeSite } from '../../../../node/remove-site.ts'
import { whyAbsent } from '../../../../node/site/absent-daemon.ts'
import { init } from '../../../../node/site/enroll.ts'
import { acquireLock } from '../../../../node/site/lock.ts'
import { applyFindings, askForRemedy } from '../../../../node/site/personal/adjust-config.ts'
import { prepareSite } from '../../../../node/site/personal/create-site.ts'
import { messageOf } from '../../../../node/system/failure.ts'
import type { ProbeCheck } from '../../../../protocol/api/health.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { smallDisk } from '../../../small-disk.ts'

const t = suite('setup of a personal site')
const slurm = { 'scheduler.kind': '"slurm"' }

/** An account at a cluster whose scheduler is down. */
function account(ctx: Context) {
  const [home, scratch, before] = [ctx.tmp(), ctx.tmp(), process.env]
  for (const name of ['sinfo', 'qstat', 'lsid', 'condor_version'])
    writeFileSync(join(home, name), '#!/bin/sh\necho no controller; exit 1\n', { mode: 0o755 })
  process.env = { PATH: `${home}:${before['PATH']}`, USER: 'gridnode-test', PSCRATCH: scratch }
  ctx.after(() => void (process.env = before))
  const [directory, answers, warnings] = [join(home, 'site'), [] as string[], [] as string[]]
  const owner = {
    report() {},
    warn: (text: string) => void warnings.push(text),
    ask: async () => answers.shift(),
  }
  const prepare = (set: KeyValues, sites = ['a', 'b']) =>
    prepareSite({ directory, site: 'a', sites, isFounder: false, set }, owner).then(
      () => '',
      messageOf,
    )
  const value = (key: string) => currentValues(directory).get(key)
  return { directory, site: 'a', owner, scratch, answers, warnings, prepare, value }
}

t('[SETUP-1] no site is created while the scheduler does not respond', async (ctx) => {
  const { prepare, directory } = account(ctx)
  assert.match(await prepare({}), /does not respond \(no controller\).*--set a:scheduler.kind/)
  assert.ok(!existsSync(directory))
})

t(
  '[SETUP-2] job data goes to a new directory on scratch, which the owner may have to name',
  async (ctx) => {
    const { prepare, scratch, answers, value } = account(ctx)
    delete process.env['PSCRATCH']
    assert.match(await prepare(slurm), '--set a:staging.directory=DIR')
    mkdirSync(join(scratch, 'gridnode-a'))
    answers.push('/no/such', scratch)
    assert.equal(await prepare(slurm), '')
    assert.equal(value('staging.directory'), `"${scratch}/gridnode-a-2"`)
  },
)

t('[SETUP-3] an edit changes only its key, in the file that has it', async (ctx) => {
  const { prepare, directory } = account(ctx)
  await prepare(slurm)
  const [main, fragment] = [
    join(directory, 'gridnode.toml'),
    join(directory, 'gridnode.d/own.toml'),
  ]
  appendFileSync(main, '# mine\n')
  mkdirSync(join(fragment, '..'))
  writeFileSync(fragment, 'scheduler.arguments = [\n"-Aold",\n]\n# mine\n')
  const before = readFileSync(main, 'utf8')
  assert.match(await prepare({ 'market.lease': '"soon"' }, ['a', 'd']), 'market.lease')
  assert.equal(await prepare({ 'scheduler.arguments': '["-Anew"]' }, ['a', 'c']), '')
  assert.equal(readFileSync(main, 'utf8'), before.replace('["a","b"]', '["a","b","c"]'))
  assert.equal(readFileSync(fragment, 'utf8'), 'scheduler.arguments = ["-Anew"]\n# mine\n')
  assert.equal(setDefaults(directory, { 'scheduler.arguments': '["-Adetected"]' }), [])
  writeFileSync(fragment, 'platform = { stack = "old" }\n')
  assert.equal(await prepare({ 'platform.stack': '"new"' }), '')
  assert.equal(readFileSync(fragment, 'utf8'), 'platform = { stack = "new" }\n')
})

t("[SETUP-8] the detected program yields to the owner's choice", async (ctx) => {
  const { prepare, directory, value } = account(ctx)
  await prepare(slurm)
  assert.equal(value('scheduler.bubblewrap') === 'true', (await sandboxForTar()) === 'bubblewrap')
  setKeys(directory, { 'scheduler.apptainer': '"setuid"' })
  assert.equal(value('scheduler.bubblewrap'), undefined)
})

t('[SETUP-4] a failure on one node prevails, and a rejection leads to a prompt', async (ctx) => {
  const site = account(ctx)
  await site.prepare(slurm)
  const apply = (result: ProbeCheck['result'], value: string): boolean => {
    const settings = { 'scheduler.bubblewrap': value }
    const checks = [{ check: 'bubblewrap', result, text: '', settings } as const]
    return applyFindings(site, [{ name: '', request: '', state: 'failed', checks }])
  }
  assert.equal([apply('problem', 'false'), apply('note', 'true')], [true, false])
  const rejected = { check: 'submission', result: 'problem', text: '' } as const
  assert.equal(await askForRemedy(site, rejected), false)
  assert.match(site.warnings[0]!, `--set 'a:scheduler.arguments=["--account=NAME"]'`)
  for (const [answer, expected] of Object.entries({
    chem: ['--account=chem'],
    '-A x --qos y': ['-Ax', '--qos=y'],
  })) {
    site.answers.push(answer)
    assert.ok(await askForRemedy(site, rejected))
    assert.equal(JSON.parse(site.value('scheduler.arguments')!), expected)
  }
})

t(
  '[SETUP-5] restricted modules are withheld before the first start, installed or not',
  async (ctx) => {
    const { prepare, value, warnings } = account(ctx)
    assert.equal(await prepare({ ...slurm, 'data.export_software': '["/apps"]' }), '')
    assert.match(value('data.licensed_modules')!, /matlab.*vasp/)
    assert.match(warnings[0]!, 'Licenses')
  },
)

t(
  '[SETUP-3] the name of an existing member is added only if the owner confirms it',
  async (ctx) => {
    const { prepare, directory, value, answers } = account(ctx)
    await prepare(slurm, ['b'])
    await init({ directory, found: 'personal' })
    await prepare({}, ['a', 'c'])
    assert.equal(JSON.parse(value('accounts.own_sites')!), ['b', 'c'])
    answers.push('yes')
    await prepare({}, ['a'])
    assert.equal(JSON.parse(value('accounts.own_sites')!), ['b', 'c', 'a'])
  },
)

t(
  '[SETUP-6] a removal keeps other files, and deletes nothing before it is confirmed',
  async (ctx) => {
    const { prepare, directory, scratch, owner } = account(ctx)
    await prepare({ ...slurm, 'staging.jobs': `"${scratch}"` })
    for (const name of ['0123456789abcdef.fastq', '0123456789abcdef.data', 'cache', 'cache/files'])
      mkdirSync(join(scratch, name))
    const remove = (confirm: () => Promise<void>) =>
      removeSite({ directory, isForced: false, warn: owner.warn, confirm })
    assert.equal(await remove(() => Promise.reject(new Error('no'))).catch(messageOf), 'no')
    assert.equal(readdirSync(scratch).length, 3)
    await remove(async () => {})
    assert.equal(
      [readdirSync(scratch), existsSync(directory)],
      [['0123456789abcdef.fastq', 'cache'], false],
    )
  },
)

t('[SETUP-7] a daemon that stops on a full disk releases its lock', (ctx) => {
  const { path, resize } = smallDisk(ctx, 1)
  const lock = acquireLock(path)
  assert.throws(() => writeFileSync(join(path, 'filler'), Buffer.alloc(2 ** 20)), /ENOSPC/)
  lock.release()
  resize(2)
  acquireLock(path).release()
})

t('[SETUP-7] commands name the laptop, or the login node of the daemon', async (ctx) => {
  const { prepare, directory } = account(ctx)
  await prepare(slurm)
  assert.match(whyAbsent(directory)!, "'gridnode sites connect' on your laptop")
  mkdirSync(join(directory, 'node.lock'), { recursive: true })
  writeFileSync(join(directory, 'node.lock/9'), '{"pid":1,"machine":"login2 id","bootId":"other"}')
  assert.match(whyAbsent(directory)!, 'ssh login2')
})

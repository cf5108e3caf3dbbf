// Tests the include directory of a config, and `config check`.

import { execFileSync } from 'node:child_process'
import { chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkConfig } from '../../../node/check-config.ts'
import { loadConfig, localMachine, parseConfig, readConfig } from '../../../node/config/config.ts'
import { configStamp } from '../../../node/config/files/sources.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { deployConfig, minimalConfig } from './deployed.ts'

const t = suite('config files')

function check(ctx: Context, file: string, as?: string): ReturnType<typeof checkConfig> {
  return checkConfig({ file, as, directory: ctx.tmp() })
}

function temporaryCopy(ctx: Context, text: string): string {
  const path = join(ctx.tmp(), 'source')
  writeFileSync(path, text)
  chmodSync(path, 0o666)
  return path
}

t('fragments are merged in the byte order of their names', (ctx) => {
  const { main } = deployConfig(ctx, {
    '9.toml': '[credit.limits]\nd = "3 cr"\n[tariff]\nload_factor_max = 1.5\n',
    '10.TOML': '\ufeff[credit.limits]\r\nc = "2 cr"\r\n',
    'empty.toml': '',
  })
  const { config, text } = loadConfig(main)
  assert.equal([...config.credit.limits.values()].map(Number), [2_000_000, 3_000_000])
  assert.equal(parseConfig(text, 'merged', localMachine()), config)
})

t('an error names its file and line, and a conflict names both places', (ctx) => {
  for (const [a, b, expected] of [
    ['', '\n[network]\nlisten = []', /b.toml:3: network.listen: already set at .*gridnode.toml:4/],
    ['data.allow = []', '\ndata.from = []', /b.toml:2: data.allow: already set at .*a.toml:1/],
    ['credit.limits = 1', '[credit.limits]', /b.toml:1: credit.limits: already set/],
    ['[market]', '[market]\nwindow = 3', /b.toml:2: market.window: expected a duration/],
    ['[x', '\n= 1', /2 errors:\n.*a.toml:1: invalid TOML.*\n.*b.toml:2: invalid TOML/],
    ['[__proto__]\nx = 1', '[constructor]', /__proto__: unknown section.*\n.*constructor: unknown/],
  ] as const) {
    assert.throws(() => readConfig(deployConfig(ctx, { 'a.toml': a, 'b.toml': b }).main), expected)
  }
})

t('leftovers are listed, and no other entry is ignored', async (ctx) => {
  const names = ['.a.toml.swp', '.#a.toml', 'a.toml~', 'a.toml.rpmnew', 'a.toml.dpkg-old', 'README']
  const { main, include } = deployConfig(ctx, Object.fromEntries(names.map((one) => [one, '['])))
  assert.equal((await check(ctx, main)).ignored.length, names.length)
  const cases: [string, (path: string) => unknown, RegExp][] = [
    ['a.conf', (path) => writeFileSync(path, ''), /a.conf: expected a file named NAME.toml/],
    ['a.toml.txt', (path) => writeFileSync(path, ''), /expected a file named NAME.toml/],
    ['projects', (path) => mkdirSync(path), /projects: expected a file named/],
    ['a.toml', (path) => symlinkSync('gone', path), /a.toml: no such file/],
    ['a.toml', (path) => execFileSync('mkfifo', [path]), /a.toml: not a regular file/],
    ['a.toml', (path) => writeFileSync(path, '#'.repeat(2 ** 20)), /exceed 1048576 bytes in total/],
  ]
  const stamp = configStamp(main)
  for (const [name, create, expected] of cases) {
    create(join(include, name))
    assert.throws(() => readConfig(main), expected)
    assert.ok(configStamp(main) !== stamp)
    rmSync(join(include, name), { recursive: true })
  }
  for (let n = 0; n <= 1_000; n++) writeFileSync(join(include, `${n}.toml`), '')
  assert.throws(() => readConfig(main), /at most 1000 files, got 1001/)
})

t('a linked config must be safe, present and the only one with fragments', (ctx) => {
  const { main, include } = deployConfig(ctx, { 'a.toml': '' })
  const directory = ctx.tmp()
  const link = join(directory, 'gridnode.toml')
  symlinkSync(main, link)
  for (const path of [main, include, join(include, 'a.toml'), join(main, '..')]) {
    chmodSync(path, 0o775)
    assert.throws(() => readConfig(link), new RegExp(`chmod go-w ${path}$`))
    chmodSync(path, 0o755)
  }
  mkdirSync(join(directory, 'gridnode.d'))
  writeFileSync(join(directory, 'gridnode.d', 'b.toml'), '')
  assert.throws(() => readConfig(link), /gridnode.d is not read, because the config is/)
  rmSync(main)
  assert.throws(() => readConfig(link), /the target of .*: no such file/)
})

t('check merges a temporary copy as if it were installed', async (ctx) => {
  const price = 'tariff.task = "1 cr"\n'
  const { main, include } = deployConfig(ctx, { 'a.toml': price })
  const [fragment, whole] = [temporaryCopy(ctx, price), temporaryCopy(ctx, price + minimalConfig)]
  const installed = join(include, 'a.toml')
  assert.equal((await check(ctx, fragment, installed)).files, [main, installed])
  await assert.rejects(check(ctx, fragment, join(include, 'b.toml')), /already set/)
  await assert.rejects(check(ctx, fragment, join(include, 'b.conf')), /would not be read/)
  assert.equal((await check(ctx, whole)).site, 'b.example')
  await assert.rejects(check(ctx, whole, main), /already set/)
  assert.equal((await check(ctx, whole, join(ctx.tmp(), 'new/gridnode.toml'))).site, 'b.example')
})

t('check rejects a well-formed config with which the daemon would not start', async (ctx) => {
  for (const [keys, expected] of [
    ['market.bidder = "/no/such"', /market.bidder: expected the absolute path of an executable/],
    ['scheduler.kind = "none"\naccounts.map = ["* * * = grid"]', /runs no tasks/],
    ['scheduler.sandbox = "none"\naccounts.map = ["* * * = grid"]', /requires a daemon/],
    ['scheduler.kind = "slurm"\nfailover.timeout = "30s"', /Set up job accounts/],
    ['metrics.listen = "0.0.0.0:7780"\nledger.listen = "127.0.0.1:7780"', /both use port 7780/],
  ] as const) {
    await assert.rejects(check(ctx, temporaryCopy(ctx, `${keys}\n${minimalConfig}`)), expected)
  }
})

t('check reports a misspelled name, and a readable password without printing it', async (ctx) => {
  const { main, include } = deployConfig(ctx, {
    'a.toml':
      'network.proxy = "http://ada:hidden@proxy.example:3128"\n[user.rooot]\nallocation = "5 cr a month"',
  })
  chmodSync(join(include, 'a.toml'), 0o640)
  await assert.rejects(check(ctx, main), /did you mean root\?\n.*--allow-unknown/)
  const { warnings } = await checkConfig({ file: main, directory: ctx.tmp(), allowUnknown: true })
  assert.match(warnings.join(), /a.toml has a proxy password.*rooot/)
  assert.ok(!warnings.join().includes('hidden'))
})

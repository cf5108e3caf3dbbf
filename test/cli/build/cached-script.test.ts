// Tests the code cache of `compat` and `submit`, with a process for each run.

import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { agentCommand } from '../../../node/overflow/proxy-script.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('the code cache of a script')
const loader = new URL('../../../cli/build/cached-script.ts', import.meta.url).href

function openScript(ctx: Context, cacheName = 'cache') {
  const directory = ctx.tmp()
  const [script, cache] = [join(directory, 'script.js'), join(directory, cacheName)]
  const main = `import { evaluateCached } from ${JSON.stringify(loader)}
    console.log(evaluateCached(...process.argv.slice(1))())`
  /** Returns the exit code and the output. */
  const run = (expression: string): string => {
    writeFileSync(script, `() => ${expression}`)
    const args = ['--no-warnings', '--input-type=module', '-e', main, script, cache]
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    return `${status} ${stdout}${stderr}`.trim()
  }
  return { cache, run }
}

t('is private, is no longer written after eight runs, and is replaced after an upgrade', (ctx) => {
  const { cache, run } = openScript(ctx)
  for (let count = 0; count < 8; count++) assert.equal(run('"old"'), '0 old')
  const { ino, mode } = statSync(cache)
  assert.equal([run('"old"'), statSync(cache).ino, mode & 0o777], ['0 old', ino, 0o600])
  // V8 itself accepts the cache of any source of the same length.
  assert.equal(run('"new"'), '0 new')
  assert.ok(statSync(cache).ino !== ino)
})

t('is ignored if it is corrupt or empty', (ctx) => {
  const { cache, run } = openScript(ctx)
  run('"right"')
  for (const content of [readFileSync(cache, 'latin1').replace('right', 'wrong'), '']) {
    writeFileSync(cache, content, 'latin1')
    assert.equal(run('"right"'), '0 right')
  }
})

t('does not fail a command if it cannot be written', (ctx) => {
  assert.equal(openScript(ctx, 'script.js/cache').run('1'), '0 1')
})

t('is not written by a command that fails', (ctx) => {
  const { cache, run } = openScript(ctx)
  assert.equal([run('(process.exitCode = 3)'), existsSync(cache)], ['3 3', false])
})

t('is in a private directory whatever the umask', (ctx) => {
  const home = ctx.tmp()
  cpSync(new URL('../../../cli/gridnode', import.meta.url), join(home, 'cli/gridnode'))
  mkdirSync(join(home, 'lib'))
  writeFileSync(join(home, 'lib/main.js'), 'console.log(process.umask())')
  const { stdout } = spawnSync('sh', ['-c', 'umask 002; sh ~/cli/gridnode'], {
    env: { HOME: home, PATH: `${dirname(process.execPath)}:/usr/bin:/bin` },
    encoding: 'utf8',
  })
  assert.equal([stdout, statSync(join(home, '.cache/gridnode')).mode & 0o777], ['2\n', 0o700])
})

t('serves compat and submit, and the overflow agent has a small young generation', (ctx) => {
  const home = ctx.tmp()
  cpSync(new URL('../../../cli/gridnode', import.meta.url), join(home, 'cli/gridnode'))
  mkdirSync(join(home, 'lib'))
  for (const name of ['main.js', 'compat.cjs', 'submit.cjs'])
    writeFileSync(join(home, 'lib', name), `console.log('${name}', ...process.execArgv.slice(1))`)
  const launcher = join(home, 'cli/gridnode')
  const forward = agentCommand({ launcher, directory: home })
  const started = (...args: string[]): string =>
    spawnSync('sh', [launcher, ...args], {
      env: { HOME: home, PATH: `${dirname(process.execPath)}:/usr/bin:/bin` },
      encoding: 'utf8',
    }).stdout.trim()
  assert.equal(
    [started('status'), started('submit', 'job.sh'), started('compat', '--as', 'slurm/sbatch')],
    ['main.js', 'submit.cjs', 'compat.cjs'],
  )
  assert.equal(
    started(...forward.slice(forward.indexOf(launcher) + 1)),
    'compat.cjs --max-semi-space-size=1',
  )
})

// Tests how the runner groups and orders files, what it omits and repeats, and what it records.

import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { assert, suite, type Context } from '../harness.ts'
import { readCosts } from './costs.ts'
import { testFileOf } from './files.ts'
import { planOf } from './plan.ts'
import { atSize } from './tiers.ts'

const harness = join(import.meta.dirname, '../harness.ts')
const runner = join(import.meta.dirname, '../run.ts')

function plant(ctx: Context, files: Readonly<Record<string, string>>): string {
  const root = ctx.tmp()
  writeFileSync(join(root, 'package.json'), '{"type":"module"}')
  for (const [path, source] of Object.entries(files)) {
    const target = join(root, 'test', path)
    mkdirSync(dirname(target), { recursive: true })
    writeFileSync(target, source)
  }
  return root
}

function run(root: string, ...args: readonly string[]): { code: number | null; text: string } {
  const { CI: _, GRIDNODE_TEST_WAIT_SECONDS: __, ...env } = process.env
  const ran = spawnSync(process.execPath, [runner, '--root', root, ...args], {
    encoding: 'utf8',
    env,
  })
  return { code: ran.status, text: ran.stdout + ran.stderr }
}

const testOf = (body: string): string => `import { assert, invariant, suite } from '${harness}'
  import { spawn } from 'node:child_process'
  import { once } from 'node:events'
  suite('s')('t', async (ctx) => { ${body} })`
const withProcess = "await once(spawn('true'), 'close');"
const failsFirst = "assert.ok(!process.env.GRIDNODE_TEST_WAIT_SECONDS, 'short deadline')"

const plans = suite('a plan')

plans('starts with the longest file, and groups small files into one process', () => {
  const files = [
    testFileOf('test/sim/walks.test.ts', '', { estimate: 80 }),
    testFileOf('test/real/slurm.test.ts', '// time limit: 60 s\n', { estimate: 1 }),
    testFileOf('test/protocol/rules/a.test.ts', ''),
    testFileOf('test/protocol/rules/jobs/b.test.ts', ''),
    testFileOf('test/protocol/rules/zone.test.ts', "process.env['TZ'] = 'UTC'"),
    testFileOf('test/protocol/rules/long.test.ts', '', { estimate: 19 }),
    testFileOf('test/tidy.test.ts', ''),
  ]
  assert.equal(
    planOf(atSize(files, 'full')).map(({ name, limitSeconds }) => [name, limitSeconds]),
    [
      ['test/tidy.test.ts', 1_800],
      ['test/sim/walks.test.ts', 1_800],
      ['test/protocol/rules/long.test.ts', 1_800],
      ['test/protocol/rules/ (2 files)', 1_800],
      ['test/protocol/rules/zone.test.ts', 1_800],
      ['test/real/slurm.test.ts', 60],
    ],
  )
})

const runs = suite('a run')

runs('runs heavy files one at a time, beside the others', (ctx) => {
  const marks = ctx.tmp()
  const prelude = `const fs = await import('node:fs'); process.chdir('${marks}')
    const { eventually } = await import('${harness}');`
  const heavy = `// load: heavy\n${testOf(`${prelude} fs.mkdirSync('heavy')
    await eventually(() => fs.existsSync('light')); fs.rmdirSync('heavy')`)}`
  const root = plant(ctx, {
    'e2e/a.test.ts': heavy,
    'e2e/b.test.ts': heavy,
    'e2e/c.test.ts': heavy,
    'e2e/d.test.ts': testOf(`${prelude} await eventually(() => fs.existsSync('heavy'))
      fs.mkdirSync('light')`),
  })
  const { code, text } = run(root, '--all', '--jobs', '2', '--once')
  assert.equal([code, text.trimEnd().split('\n').at(-1)], [0, '4 passed, 0 failed'], text)
})

runs('ends by reporting the omitted tests and how to run them', (ctx) => {
  const root = plant(ctx, {
    'a.test.ts': `import { assert, isQuick, sampled, suite } from '${harness}'
      const t = suite('s')
      t('counts', () => assert.equal(sampled([0, 1, 2, 3, 4], 2).length, isQuick ? 3 : 5))
      t.slow('walks far', () => undefined)`,
    'b.test.ts': `// tier: full
      import { suite } from '${harness}'
      suite('s')('b', () => undefined)`,
    'outside/large.ts': `import { suite } from '${harness}'
      suite('s').slow('large', () => undefined)`,
    'outside/campus/shared.ts': '',
  })
  const lines = (...args: readonly string[]): string[] =>
    run(root, ...args)
      .text.trimEnd()
      .split('\n')
  const quick = lines()
  assert.equal(quick.at(-1), '1 passed, 0 failed')
  assert.match(quick.at(-3)!, /^left out: 1 files .* and 1 slow tests.*npm run test:all$/)
  assert.equal(lines('--all').at(-1), '3 passed, 0 failed')
  // Naming a file runs all of its tests.
  assert.equal(lines('a.test').at(-1), '2 passed, 0 failed')
  const outside = lines('--outside')
  assert.match(outside.join('\n'), /^ok +test\/outside\/large\.ts /m)
  assert.equal(outside.at(-1), '1 passed, 0 failed')
})

runs('ends after a failed first stage, and --failed runs only the failed file', (ctx) => {
  const root = plant(ctx, {
    'unit/a.test.ts': testOf(withProcess),
    'unit/b.test.ts': testOf(failsFirst),
    'e2e/c.test.ts': `// tier: gate\n${testOf('')}`,
  })
  const { code, text } = run(root, '--gate', '--record')
  assert.equal(code, 1)
  assert.match(text, /^not run: 1 files.*^1 passed, 1 failed$/ms)
  assert.match(run(root, '--failed', '--record').text, /^ok +test\/unit\/b.*^1 passed, 0 failed$/ms)
  assert.equal(run(root, '--failed', '--list').text, '')
  const { 'test/unit/a.test.ts': a, 'test/unit/b.test.ts': b, ...others } = readCosts(root)
  assert.equal([a?.sampled?.outcome, b?.full?.outcome, others], ['passed', 'passed', {}])
})

runs('repeats a file with real processes with the long deadlines, and reports it', (ctx) => {
  const root = plant(ctx, { 'a.test.ts': testOf(withProcess + failsFirst) })
  const { code, text } = run(root, '--gate', '--record')
  assert.equal(code, 0)
  assert.match(text, /short deadline.*^FLAKY test\/a.test.ts: s › t\n\n1 passed, 0 failed\n$/ms)
  assert.equal(readCosts(root)['test/a.test.ts']?.sampled?.outcome, 'flaky')
})

runs('fails if the second attempt fails too', (ctx) => {
  const { code, text } = run(plant(ctx, { 'a.test.ts': testOf(`${withProcess} assert.ok(0)`) }))
  assert.equal([code, text.match(/^(repeating|FLAKY)/gm)], [1, ['repeating']])
})

runs('repeats no failed safety check, and at most three files', (ctx) => {
  const flaky = testOf(withProcess + failsFirst)
  for (const files of [
    { 'a.test.ts': testOf(`${withProcess} await invariant(async () => ${failsFirst})`) },
    { 'access.test.ts': flaky },
    Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [`${name}.test.ts`, flaky])),
  ]) {
    const { code, text } = run(plant(ctx, files))
    assert.equal(
      [code, text.includes('short deadline'), text.includes('repeating')],
      [1, true, false],
    )
  }
})

runs('records the CPU time of a detached process', (ctx) => {
  const work =
    'while (process.cpuUsage().user + process.cpuUsage().system < 1.5e6); console.log(); setInterval(Date, 1e3)'
  const root = plant(ctx, {
    'a.test.ts': testOf(`
      const options = { cwd: process.env.TMPDIR, detached: true, stdio: ['ignore', 'pipe', 'ignore'] }
      const child = spawn(process.execPath, ['-e', '${work}'], options)
      await once(child.stdout, 'data')
      child.stdout.destroy()
      child.unref()`),
  })
  assert.equal(run(root, '--all', '--record').code, 0)
  assert.ok(readCosts(root)['test/a.test.ts']!.full!.cpu >= 1.5)
})

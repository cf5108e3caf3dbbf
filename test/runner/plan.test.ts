// Tests how the runner groups and orders files, what it repeats, and how it resumes.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { assert, suite, type Context } from '../harness.ts'
import { testFileOf } from './files.ts'
import { planOf } from './plan.ts'

const harness = join(import.meta.dirname, '../harness.ts')
const runner = join(import.meta.dirname, '../run.ts')

function plant(ctx: Context, files: Readonly<Record<string, string>>): string {
  const root = ctx.tmp()
  writeFileSync(join(root, 'package.json'), '{"type":"module"}')
  writeFileSync(join(root, '.gitignore'), '.cache\n')
  execFileSync('git', ['init', '--quiet', root])
  for (const [path, source] of Object.entries(files)) {
    const target = join(root, 'test', path)
    mkdirSync(dirname(target), { recursive: true })
    writeFileSync(target, source)
  }
  return root
}

function run(root: string, ...args: readonly string[]): { code: number | null; text: string } {
  const { CI: _, GRIDNODE_SEED: __, ...env } = process.env
  const ran = spawnSync(process.execPath, [runner, '--root', root, ...args], {
    encoding: 'utf8',
    env,
  })
  return { code: ran.status, text: ran.stdout + ran.stderr }
}

const testOf = (
  body: string,
): string => `import { assert, eventually, invariant, suite } from '${harness}'
  import fs from 'node:fs'
  import { spawn } from 'node:child_process'
  import { once } from 'node:events'
  suite('s')('t', async (ctx) => { ${body} })`
const withProcess = "await once(spawn('true'), 'close');"
const failsFirst =
  "assert.ok(!fs.mkdirSync('.cache/' + import.meta.filename, { recursive: true }), 'first attempt')"

const plans = suite('a plan')

plans('orders processes by directory, and joins unit tests and the files of a group', (ctx) => {
  const files = [
    testFileOf('test/protocol/rules/a.test.ts', ''),
    testFileOf('test/protocol/rules/jobs/b.test.ts', ''),
    testFileOf('test/protocol/rules/zone.test.ts', "process.env['TZ'] = 'UTC'"),
    testFileOf('test/e2e/a.test.ts', '// Purpose.\n// group: pair\n'),
    testFileOf('test/e2e/b.test.ts', '// time limit: 60 s\n'),
    testFileOf('test/e2e/data/c.test.ts', '// group: pair\n'),
    testFileOf('test/tidy.test.ts', ''),
  ]
  assert.equal(
    planOf(ctx.tmp(), files).map(({ name, limitSeconds }) => [name, limitSeconds]),
    [
      ['test/tidy.test.ts', 1_800],
      ['pair (2 files)', 1_800],
      ['test/e2e/b.test.ts', 60],
      ['test/protocol/rules/ (2 files)', 1_800],
      ['test/protocol/rules/zone.test.ts', 1_800],
    ],
  )
})

const runs = suite('a run')

runs('selects files by directory', (ctx) => {
  const names = ['e2e/c.test.ts', 'node/b.test.ts', 'protocol/a.test.ts', 'outside/d.ts']
  const root = plant(ctx, Object.fromEntries(names.map((name) => [name, ''])))
  const listed = (...args: string[]) =>
    run(root, '--list', ...args)
      .text.match(/(?<=\/)\w(?=\.)/g)!
      .join('')
  assert.equal(
    [listed(), listed('--gate'), listed('--gate', '--all'), listed('--outside')],
    ['a', 'ba', 'cba', 'd'],
  )
})

runs('runs two campuses at a time, beside the other files', (ctx) => {
  const marks = ctx.tmp()
  const campus = `import './machine.ts'\n${testOf(`const own = fs.mkdtempSync('${marks}/')
    await eventually(() => fs.existsSync('.cache/seen')); fs.rmdirSync(own)`)}`
  const root = plant(ctx, {
    'campus/machine.ts': '',
    ...Object.fromEntries(['a', 'b', 'c'].map((name) => [`campus/${name}.test.ts`, campus])),
    'e2e/d.test.ts': testOf(`await eventually(() => fs.readdirSync('${marks}').length === 2)
      fs.mkdirSync('.cache/seen')`),
  })
  assert.match(run(root, '--all', '--jobs', '3', '--once').text, /^4 passed, 0 failed$/m)
})

runs('opens the fixture of a group once, and reports its skip for each test', (ctx) => {
  const member = `// group: g\nimport { fixture } from './shared.ts'\n${testOf("await fixture(); console.log('USED')")}`
  const outputWith = (body: string): string => {
    const shared = `import { sharedFixture } from '${harness}'
      export const fixture = sharedFixture((ctx) => { ${body} })`
    return run(plant(ctx, { 'shared.ts': shared, 'a.test.ts': member, 'b.test.ts': member }), 'g')
      .text
  }
  const text = outputWith("console.log('OPENED'); ctx.after(() => console.log('CLOSED'))")
  assert.equal(text.match(/OPENED|USED|CLOSED/g), ['OPENED', 'USED', 'USED', 'CLOSED'])
  assert.match(outputWith("ctx.skip('absent')"), /^0 passed, 0 failed, 2 skipped$/m)
})

runs('gives a process its own network, without a route', (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('needs root')
  const body = `assert.notEqual(fs.readlinkSync('/proc/self/ns/net'), '${readlinkSync('/proc/self/ns/net')}')
    assert.notMatch(fs.readFileSync('/proc/net/route', 'utf8'), /\\n./)`
  const root = plant(ctx, { 'a.test.ts': testOf(body) })
  assert.equal(run(root, '--gate').code, 0)
  assert.equal(
    spawnSync(process.execPath, [join(root, 'test/a.test.ts')], {
      env: { PATH: process.env['PATH'] },
    }).status,
    0,
  )
})

runs('ends after a failed static check', (ctx) => {
  const root = plant(ctx, { 'tidy.test.ts': testOf('assert.ok(0)'), 'node/a.test.ts': testOf('') })
  const { code, text } = run(root, '--gate')
  assert.equal(code, 1)
  assert.match(text, /^not run: 1 processes.*^0 passed, 1 failed$/ms)
})

runs('resumes the full suite on the same tree, and passes only if nothing remains', (ctx) => {
  const root = plant(ctx, { 'node/a.test.ts': testOf(''), 'e2e/b.test.ts': testOf(failsFirst) })
  const remaining = (): string => run(root, '--all', '--list').text
  assert.equal(run(root, '--gate').code, 0)
  const early = run(root, '--all', '--minutes', '0')
  assert.equal(
    [early.code, early.text.match(/^remaining: .*/gm)],
    [1, ['remaining: test/e2e/b.test.ts']],
  )
  assert.equal(run(root, '--all').code, 1)
  const last = run(root, '--all')
  assert.equal(last.code, 0)
  assert.match(
    last.text,
    /^FLAKY test\/e2e\/b.*\n.* tree \w{40}: 2 processes passed \(1 in .*, 0 remain$/m,
  )
  writeFileSync(join(root, 'test/README.md'), 'A page that only the static checks read.')
  assert.equal(remaining(), '')
  writeFileSync(join(root, 'untracked.ts'), '')
  assert.equal(remaining(), 'test/e2e/b.test.ts\ntest/node/a.test.ts\n')
})

runs('does not let a resumed run cancel a failed safety check', (ctx) => {
  const root = plant(ctx, { 'a.test.ts': testOf(`invariant(() => ${failsFirst})`) })
  assert.equal(run(root, '--gate').code, 1)
  const { code, text } = run(root, '--all')
  assert.equal(code, 1)
  assert.match(text, 'FAILED test/a.test.ts has failed a safety check on this tree')
})

runs('needs a test of the given name in one process, and tests in every file', (ctx) => {
  const root = plant(ctx, {
    'e2e/a.test.ts': testOf(''),
    'e2e/b.test.ts': testOf('').replace("('t'", "('wanted'"),
    'node/c.test.ts': testOf(''),
    'node/d.test.ts': '',
  })
  const codes = ['wanted', 'absent'].map((name) => run(root, 'e2e/', '--name', name).code)
  assert.equal([...codes, run(root, 'node/').code], [0, 1, 1])
})

runs('counts neither a skipped test nor a result on a changed tree as a pass', (ctx) => {
  for (const body of ["ctx.skip('absent')", "fs.writeFileSync('new.ts', '')"]) {
    const root = plant(ctx, { 'a.test.ts': testOf(body) })
    assert.equal(run(root, '--all').code, 1)
    rmSync(join(root, 'new.ts'), { force: true })
    assert.equal(run(root, '--all', '--list').text, 'test/a.test.ts\n')
  }
})

runs('repeats a file with real processes, and reports it', (ctx) => {
  const { code, text } = run(
    plant(ctx, { 'a.test.ts': testOf(withProcess + failsFirst) }),
    '--gate',
  )
  assert.equal(code, 0)
  assert.match(text, /first attempt.*^FLAKY test\/a.test.ts: s › t\n\n1 passed, 0 failed\n$/ms)
})

runs('fails if the second attempt fails too', (ctx) => {
  const { code, text } = run(
    plant(ctx, { 'a.test.ts': testOf(`${withProcess} assert.ok(0)`) }),
    '--gate',
  )
  assert.equal([code, text.match(/^(repeating|FLAKY)/gm)], [1, ['repeating']])
})

runs('repeats no failed safety check, and at most three files', (ctx) => {
  const flaky = testOf(withProcess + failsFirst)
  for (const files of [
    { 'a.test.ts': testOf(`${withProcess} await invariant(async () => ${failsFirst})`) },
    { 'access.test.ts': flaky },
    Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [`${name}.test.ts`, flaky])),
  ]) {
    const { code, text } = run(plant(ctx, files), '--gate')
    assert.equal(
      [code, text.includes('first attempt'), text.includes('repeating')],
      [1, true, false],
    )
  }
})

runs('prints the CPU time of a detached process beside the budget', (ctx) => {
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
  const { text } = run(root, '--gate')
  assert.ok(Number(/^ +(\d+) +550 +node/m.exec(text)?.[1]) >= 1.5, text)
})

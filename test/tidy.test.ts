// Checks that the tree follows the project rules, type-checks and lints. Also tests each rule on a
// violating snippet, so that no rule is ineffective.

import { spawnSync } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from './harness.ts'
import { orders } from './import-rules.ts'
import { codeOf, importsOf } from './source-text.ts'
import { violations } from './tidy-rules.ts'

const root = join(import.meta.dirname, '..')

const tree = suite('the source tree')

tree('follows the project rules', () => {
  const paths = trackedFiles()
  assert.ok(paths.includes('test/tidy.test.ts'), 'the list of files includes this file')
  const found = paths.flatMap((path) => {
    const bytes = readFileSync(join(root, path))
    return bytes.includes(0) ? [] : violations(path, bytes.toString('utf8'))
  })
  assert.ok(found.length === 0, `${found.length} places break a rule:\n${found.join('\n')}`)
})

tree('is formatted (npm run format)', () => {
  program('oxfmt', ['--check'])
})

// The linter needs all types anyway, and includes the compiler.
tree('type-checks and lints', () => {
  program('oxlint', ['--type-check', '--format', 'unix'])
})

/** Lower this number after splitting such a function. */
const longFunctionsMax = 67

tree('has no additional function of more than 100 lines', ({ tmp }) => {
  const config = join(tmp(), 'oxlintrc.json')
  const rules = { 'max-lines-per-function': ['warn', { max: 100 }] }
  writeFileSync(config, JSON.stringify({ categories: { correctness: 'off' }, rules }))
  const options = ['--config', config, '--format', 'unix', `--max-warnings=${longFunctionsMax}`]
  program('oxlint', [...options, 'protocol', 'node', 'cli'])
})

tree('has one lock file, which matches package.json', () => {
  const read = (name: string): Record<string, unknown> =>
    JSON.parse(readFileSync(join(root, name), 'utf8')) as Record<string, unknown>
  const packages = read('package-lock.json')['packages'] as Record<string, Record<string, unknown>>
  const wanted = read('package.json')
  const locked = packages[''] ?? {}
  for (const group of ['dependencies', 'devDependencies', 'optionalDependencies']) {
    assert.equal(sorted(locked[group]), sorted(wanted[group]), `${group} of package-lock.json`)
  }
})

function sorted(group: unknown): [string, unknown][] {
  return Object.entries(group ?? {}).toSorted(([left], [right]) => (left < right ? -1 : 1))
}

/** Returns the committed and new files, excluding those that .gitignore matches. */
function trackedFiles(): string[] {
  const ran = spawnSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: 1 << 24,
  })
  assert.equal(ran.status, 0, `git lists the files: ${ran.error?.message ?? ran.stderr}`)
  return ran.stdout
    .split('\0')
    .filter(
      (path) =>
        path !== '' && statSync(join(root, path), { throwIfNoEntry: false })?.isFile() === true,
    )
}

function program(name: string, args: readonly string[]): void {
  const ran = spawnSync(join(root, 'node_modules/.bin', name), args, {
    cwd: root,
    // The type checker is written in Go, and keeps most of what it allocates.
    env: { ...process.env, GOGC: '400', GOMEMLIMIT: '3GiB' },
    encoding: 'utf8',
    timeout: 1_200_000,
    maxBuffer: 1 << 24,
  })
  const text = `${ran.error?.message ?? ''}${ran.stdout}${ran.stderr}`
  assert.ok(ran.status === 0, `${name} found faults:\n${text.slice(0, 20_000)}`)
}

const rules = suite('project rule checks')

/**
 * A path, a source without its opening comment, and the expected violation, or undefined for none.
 */
type Planted = readonly [path: string, source: string, said: RegExp | undefined]

function plant(name: string, planted: readonly Planted[]): void {
  rules(name, () => {
    for (const [path, source, said] of planted) {
      const found = violations(path, /\.tsx?$/.test(path) ? `// What it is.\n${source}\n` : source)
      if (said === undefined) assert.equal(found, [], `${path} keeps the rules: ${source}`)
      else assert.match(found.join('\n'), said, `${path} breaks ${String(said)}: ${source}`)
    }
  })
}

const base = 'protocol/base/units.ts'
const award = 'protocol/rules/market/award.ts'
const loop = 'node/loop/loop.ts'
const page = 'node/console/page/jobs/job-page.tsx'
const command = 'cli/commands/submit.ts'
const tests = 'test/protocol/base/units.test.ts'

plant('imports follow the layer order of the directories', [
  [base, "import { a } from './ids.ts'", undefined],
  [base, "import { a } from '../rules/jobs/job.ts'", /base may not import rules: the order/],
  [award, "import { a } from '../../base/ids.ts'", undefined],
  [award, "import { a } from './contract.ts'", undefined],
  [award, "import { a } from '../jobs/job.ts'", undefined],
  [award, "import { a } from '../audit/replay.ts'", /market may not import audit/],
  [award, "export { a } from '../../accounting/reputation.ts'", /rules may not import accounting/],
  [award, "import type { A } from '../../machine/model/tables.ts'", /rules may not import machine/],
  [award, "import { a } from '../../../node/loop/loop.ts'", /protocol\/ imports only/],
  [
    'protocol/machine/home/jobs.ts',
    "import { a } from '../host/bids.ts'",
    /home may not import host/,
  ],
  ['protocol/machine/home/jobs.ts', "import { a } from '../model/tables.ts'", undefined],
  ['protocol/extra/a.ts', "import { a } from '../base/ids.ts'", /extra is missing from/],
  [command, "import { a } from '../base/output.ts'", undefined],
  [command, "import { a } from '../demo.ts'", /commands may not import demo\.ts/],
  [command, "import { a } from '../demo/tour.ts'", undefined],
])

plant('node/, cli/ and test/ respect their import boundaries', [
  [loop, "import { step } from '../../protocol/machine/step.ts'", undefined],
  [loop, "import { a } from '../../cli/base/output.ts'", /node\/ imports only/],
  [loop, "import { a } from '../../test/harness.ts'", /nothing outside test/],
  [command, "import { a } from '../../node/web/websocket.ts'", undefined],
  [command, "import { a } from '../../node/config/config.ts'", /cli\/ imports only/],
  [command, "import { a } from '../../node/start.ts'", /loaded with import\(\)/],
  [command, "const { a } = await import('../../node/start.ts')", undefined],
  [command, "const { a } = await import('../../node/loop/loop.ts')", /cli\/ imports only/],
  [tests, "import { a } from '../../../node/loop/loop.ts'", undefined],
])

plant('each external module may be imported only by its listed importers', [
  ['protocol/base/crypto.ts', "import { sign } from 'node:crypto'", undefined],
  ['protocol/base/crypto.ts', "import * as ed from '@noble/ed25519'", undefined],
  [base, "import * as ed from '@noble/ed25519'", /imported only by protocol\/base\/crypto/],
  [base, "import { hash } from 'node:crypto'", /imported only by protocol\/base\/crypto/],
  [base, "import { readFileSync } from 'node:fs'", /protocol\/ may not import/],
  [base, "import { parse } from 'smol-toml'", /imported only by node\//],
  [loop, "import { createHash } from 'node:crypto'", /imported only by protocol\/base\/crypto/],
  [loop, "import { createLibp2p } from 'libp2p'", /imported only by node\/net/],
  [loop, "import type { PeerId } from '@libp2p/interface'", /imported only by node\/net/],
  ['node/net/network.ts', "import { createLibp2p } from 'libp2p'", undefined],
  ['node/store/keyspace.ts', "import { Level } from 'level'", /only by node\/store\/database/],
  [loop, "import { spawn } from 'node:child_process'", /only by node\/scheduler\/processes/],
  [loop, "const { spawn } = await import('node:child_process')", /only by node\/scheduler/],
  ['node/scheduler/processes/exec.ts', "import { spawn } from 'node:child_process'", undefined],
  [loop, "import { setTimeout } from 'node:timers/promises'", /only by node\/system\/clock/],
  [command, "import { createLibp2p } from 'libp2p'", /only by node\/net/],
  [loop, "import chalk from 'chalk'", /'chalk' is not an allowed module/],
  [loop, "import fs from 'fs'", /'fs' is not an allowed module/],
  [tests, "import { test } from 'uvu'", /imported only by test\/harness/],
  [tests, "import * as assert from 'uvu/assert'", /imported only by test\/harness/],
  [tests, "import assert from 'node:assert/strict'", /imported only by nobody/],
  ['test/harness.ts', "import type { suite } from 'uvu'", undefined],
])

plant('no write ignores its count', [
  [loop, 'writeSync(descriptor, text)', /may be partial/],
  [command, 'await file.write(bytes)', /may be partial/],
  [command, 'await terminal.out.write(text)', undefined],
])

plant('startup does not load an HTTP client', [
  [command, "import { request } from 'node:http'", /doubles the time of a start/],
  [loop, "const http = await import('node:http')", /doubles the time of a start/],
  [loop, "import type { Server } from 'node:http'", undefined],
])

plant('imports end in .ts', [
  [base, "import { a } from './ids'", /must end in \.ts/],
  [base, "import { a } from './ids.js'", /must end in \.ts/],
])

plant('the rules apply to .tsx files', [
  [
    page,
    "import { A } from './a.tsx'\nconst a = <A b=\"c\">it's, any; export default</A>",
    undefined,
  ],
  [page, "const a = <p>it's {b as any}</p>", /no any/],
  [page, "const a = <p>it's</p>\nimport('chalk')", /'chalk'/],
])

plant('protocol/ is pure', [
  [base, 'class Ledger {}', /no classes/],
  ['protocol/base/assert.ts', 'class Broken extends Error {}', undefined],
  [base, 'const a = { class: 1 }', undefined],
  [base, 'export function f() { return this.x }', /no this/],
  [base, 'export async function f() {}', /synchronous/],
  [base, 'type A = Promise<void>', /synchronous/],
  [base, 'setTimeout(f, 1)', /synchronous/],
  [base, 'const now = Date.now()', /time comes into protocol/],
  [base, 'const now = Temporal.Now.instant()', /time comes into protocol/],
  [base, 'const { Now } = Temporal', /time comes into protocol/],
  [base, 'const day = new Date(epochMs).getDate()', /use base\/months/],
  [base, 'const day = Temporal.PlainDate.from(text)', undefined],
  [base, 'const x = Math.random()', /randomness comes from/],
  [base, "console.log('x')", /performs no I\/O/],
  [base, "const home = process.env['HOME']", /performs no I\/O/],
  [base, "// class this async Date\nconst a = 'class this async Date 1.5'", undefined],
])

plant('protocol code uses no floating point and no implicit ordering', [
  [base, 'const a = 0.5', /no floats/],
  [base, 'const a = .5', /no floats/],
  [base, 'const a = 1e-3', /no floats/],
  [base, 'const a = Math.sqrt(2)', /no floats/],
  [base, "const a = parseFloat('2')", /no floats/],
  [base, 'const a = 1_000\nconst b = 1e9\nconst c = list[0].x\nconst d = [...list]', undefined],
  [base, 'const a = `${x}1.5${y} / 2.5`\nconst b = /1.5/g', undefined],
  [base, 'const a = `${0.5}`', /no floats/],
  [base, 'list.sort()', /sort with a comparator/],
  [base, 'list.toSorted( )', /sort with a comparator/],
  [base, 'list.toSorted(byBytes)', undefined],
  [loop, 'a.localeCompare(b)', /depend on the locale/],
  [loop, 'new Intl.Collator()', /depend on the locale/],
  [loop, 'x.toLocaleString()', /depend on the locale/],
])

plant('node/ gets time and randomness only from node/system/', [
  [loop, 'setTimeout(f, 1)', /time comes from node\/system\/clock/],
  [loop, 'const a = Date.now()', /time comes from node\/system\/clock/],
  [loop, 'const a = Temporal.Now.instant()', /time comes from node\/system\/clock/],
  [loop, 'const a = new Date()', /time comes from node\/system\/clock/],
  [loop, 'const a = new Date(epochMs).toISOString()', undefined],
  [loop, 'const a = AbortSignal.timeout(5)', /time comes from node\/system\/clock/],
  [loop, 'const a = performance.now()', /time comes from node\/system\/clock/],
  ['node/system/clock.ts', 'const a = Date.now()', undefined],
  [loop, 'const a = Math.random()', /randomness comes from/],
  [loop, 'const a = crypto.randomUUID()', /randomness comes from/],
  [tests, 'const a = Math.random()', /randomness comes from/],
])

plant('tests do not choose their own seeds', [
  [tests, `import { createHash, randomInt } from 'node:${'crypto'}'`, /comes from test\/seed/],
  [tests, `import { createHash } from 'node:${'crypto'}'`, undefined],
  [tests, "import fc from 'fast-check'", /only by test\/property/],
  [tests, 'fc.assert(fc.property(fc.nat(), f))', /through test\/property/],
  [tests, 'always(fc.property(fc.nat(), f))', undefined],
  ['test/property.ts', 'fc.assert(property)', undefined],
])

plant('default exports, any, suppressed checks and unfinished-work notes are rejected', [
  [loop, 'export default 1', /named exports only/],
  [loop, "export * from './start.ts'", /no barrels/],
  [loop, 'export const a: any = 1', /no any/],
  [loop, 'export const a = b as any', /no any/],
  [loop, 'export const a: Map<string, any> = b', /no any/],
  [loop, '// any case is fine\nexport const anyOf = Promise.any(x)', undefined],
  [loop, '// @ts-ignore\nf()', /instead of silencing/],
  [loop, '// @ts-expect-error: not yet\nf()', /instead of silencing/],
  [tests, '// @ts-expect-error: what was never awarded cannot be settled\nf()', undefined],
  [loop, '// TO' + 'DO: later', /finish it/],
])

plant('only a migration matches the text of a message', [
  [command, 'const a = /memory/.test(task.detail)', /branch on a reason code/],
  [command, "const a = row.note.includes('begin')", /branch on a reason code/],
  [command, "const a = orders.words === 'held'", /branch on a reason code/],
  [command, "const a = task.detail === '' || task.reason === 'memory'", undefined],
  ['node/migrations/market-records.ts', 'const a = /memory/.test(task.detail)', undefined],
])

const byName = /not on its name/

plant("only drivers, the config and detection compare a scheduler's name", [
  [loop, "const a = driver.kind === 'embedded'", byName],
  [loop, "const a = name !== 'kubernetes'", byName],
  [loop, "const a = parts.driver.kind !== 'federation'", byName],
  [loop, "const a = 'none' === config.scheduler.kind", byName],
  [loop, "const a = kind === 'slurm'", byName],
  [loop, "const { kind } = config.scheduler\nconst a = kind === 'federation'", byName],
  [loop, "const a = ['none', 'federation'].includes(scheduler.kind)", byName],
  [loop, 'switch (driver.kind) {}', byName],
  [award, "const a = offer.scheduler === 'none'", byName],
  [command, "const a = scheduler === 'lsf'", byName],
  [loop, "const a = traitsOf(driver.kind).images === 'none'", undefined],
  [loop, "const a = scheduler.sandbox === 'none' || dialect === 'slurm'", undefined],
  [loop, "const a = statement.kind === 'federation' // driver.kind === 'embedded'", undefined],
  ['node/scheduler/batch/driver.ts', "const a = driver.kind === 'slurm'", undefined],
  ['node/config/driver.ts', "const a = scheduler.kind === 'embedded'", undefined],
  ['node/site/detect-scheduler.ts', "const a = kind === 'pbs'", undefined],
])

plant('files follow the size limits and the naming rules', [
  [loop, 'if (a) b()\n'.repeat(500), /501 lines|502 lines/],
  [loop, 'const a = b ? 1 : 2\n'.repeat(500), /500 are allowed/],
  [loop, "const a = { b: 'if (c) d' } // for (each) row\n".repeat(500), undefined],
  [tests, 'if (a) b()\n'.repeat(600), undefined],
  [tests, 'if (a) b()\n'.repeat(700), /700 are allowed/],
  [loop, '// line\n'.repeat(12), /at most 12 lines/],
  [loop, `${'// line\n'.repeat(11)}// [AWARD-1] first\n// [AWARD-2] second`, undefined],
  ['node/net/Peer.ts', 'const a = 1', /kebab-case/],
  ['node/net/peer_list.ts', 'const a = 1', /kebab-case/],
  ['node/net/README.md', '# Net', undefined],
  ['node/net/utils.ts', 'const a = 1', /name the file for the thing/],
  ['cli/index.ts', 'const a = 1', /name the file for the thing/],
])

plant('docs, comments and messages use standard terms', [
  [loop, '// The user hands\n// in a job.', /:2: write submit \(hands in\)/],
  [command, "fail('no graphics processors')", /write GPU/], // verbatim
  [command, 'fail(`${site} is away`)', /write is down/], // verbatim
  ['node/console/page/jobs/a.tsx', 'const a = <p>Start it anew</p>', /write again/], // verbatim
  ['node/host/a.sh', '# The user hands\n# in a job.', /write submit/],
  ['docs/user/README.md', 'A change counts from the next start.', /takes effect/], // verbatim
  [
    'docs/user/README.md',
    'The section `[people]`, people/ and --people keep their names.',
    undefined,
  ],
  [loop, "const heard = message['heard'] // The released field `heard`.", undefined], // verbatim
  [tests, "t('the host is away', run)", /write is down/], // verbatim
  [tests, "run('people erase') // verbatim", undefined], // verbatim
  [command, "run('people erase') // verbatim", /write user/], // verbatim
])

rules('a file must start with a comment that states its purpose', () => {
  assert.match(violations(loop, 'const a = 1\n').join('\n'), /states its purpose/)
})

plant('no tracked file contains a machine-specific path or a registry host', [
  [
    'docs/user/README.md',
    `see https://${'regi' + 'stry'}.example.org/x`,
    /host of a package registry/,
  ],
  ['docs/user/README.md', `cd /${'wo' + 'rk'}/main`, /path of one machine/],
  ['docs/user/README.md', 'protocol/work/x, https://example.org/work/x and ~/work', undefined],
  [
    'package-lock.json',
    JSON.stringify({ resolved: `${'https:'}//example.org/a.tgz` }),
    /1 'resolved' addresses/,
  ],
  ['package-lock.json', '{"name": "gridnode"}', undefined],
])

rules('the rules for the permitted import order list each directory or file only once', () => {
  for (const [folder, order] of Object.entries(orders)) {
    const names = order.split(/ → | \| /)
    assert.equal(new Set(names).size, names.length, folder)
  }
})

const text = suite('source scanner for project rules')

text('distinguishes code from comments, strings, templates and regular expressions', () => {
  const cases: readonly (readonly [source: string, code: string])[] = [
    ["a 'b' // c", "a ' '     "],
    ['a /* b\nc */ d', 'a     \n     d'],
    ['`a ${b + `c${d}`} e` + f', '`   {b + `  {d}`}  ` + f'],
    ["`it's` + a", '`    ` + a'],
    ['a / b / c', 'a / b / c'],
    ['(a) / b / c', '(a) / b / c'],
    ["f(/'/, a)", 'f(/ /, a)'],
    ['return /[/\'"]/g', 'return /      g'],
    ["'it\\'s' + a", "'     ' + a"],
    ["const x = { a: `${{ b: '}' }.b}` } // z", "const x = { a: ` {{ b: ' ' }.b}` }     "],
  ]
  for (const [source, code] of cases) assert.equal(codeOf(source), code)
})

text('distinguishes code from JSX text and attribute values in a .tsx file', () => {
  const cases: readonly (readonly [source: string, code: string])[] = [
    ["f(<p>it's a/b</p>, c)", 'f(<p>        </p>, c)'],
    ['f(<a href="//x" id={b} />, c / d / e)', 'f(<a href=      id={b} />, c / d / e)'],
    ["f(<>x{a > b && <i>'</i>}//</>) // y", 'f(<> {a > b && <i> </i>}  </>)     '],
    ["f(<T,>(a: A<T>) => a <b, 'c')", "f(<T,>(a: A<T>) => a <b, ' ')"],
  ]
  for (const [source, code] of cases) assert.equal(codeOf(source, 'a.tsx'), code)
})

text('finds every form of import', () => {
  const found = importsOf(
    [
      "import a from 'one'",
      "import type { b } from 'two'",
      "import {\n  c,\n} from 'three'",
      "import 'four'",
      "export { d } from 'five'",
      "export type * from 'six'",
      "const e = await import('seven')",
      "const f = \"import g from 'eight'\" // import h from 'nine'",
      "export const from = 'ten'",
      'console.log(import.meta.url)',
    ].join('\n'),
  )
  const names = found.map((one) => one.specifier)
  assert.equal(names, ['one', 'two', 'three', 'four', 'five', 'six', 'seven'])
  assert.equal(
    found.filter((one) => one.dynamic).map((one) => one.line),
    [9],
  )
})

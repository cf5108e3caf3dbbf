// Tests cli/setup and cli/gridnode in a checkout whose path contains spaces, with stubs of npm and
// Node.js that only record how they were called.

import { spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { assert, suite, type Context } from '../harness.ts'

const source = join(import.meta.dirname, '../..')

/** Records each run, and fails as $NPM_FAILS specifies. */
const fakeNpm = `#!/bin/sh
echo "$PWD $*" >>"$CALLS"
if [ -n "\${NPM_FAILS:-}" ]; then echo "npm error $NPM_FAILS"; exit 1; fi
sleep 0.1
rm -rf node_modules && mkdir node_modules
`

/** Writes a stub of Node.js that prints its arguments, and returns its path. */
function writeNode(directory: string, version: string): string {
  const path = join(directory, 'node')
  const text = `#!/bin/sh
case $1 in --version) echo ${version}; exit ;; -p) echo '${path}'; exit ;; esac
echo "${version} cache=$NODE_COMPILE_CACHE"
for arg; do echo "<$arg>"; done
`
  mkdirSync(directory, { recursive: true })
  writeFileSync(path, text, { mode: 0o755 })
  return path
}

/** The programs that the scripts need, without the machine's Node.js and npm. */
function toolsIn(directory: string): string {
  const names = 'sh dirname cmp sed grep cp mv ln rm mkdir cat flock sleep readlink find id tr env'
  mkdirSync(directory)
  for (const name of names.split(' ')) symlinkSync(`/usr/bin/${name}`, join(directory, name))
  return directory
}

interface Checkout {
  readonly root: string
  /** A directory with neither Node.js nor npm. */
  readonly tools: string
  /** The directory with their stubs. */
  readonly programs: string
  readonly env: NodeJS.ProcessEnv
  calls(): string[]
}

function checkout(ctx: Context): Checkout {
  const top = ctx.tmp()
  const root = join(top, 'a clone', 'of it')
  const programs = join(top, 'bin')
  mkdirSync(join(root, 'cli'), { recursive: true })
  mkdirSync(programs)
  for (const name of ['cli/setup', 'cli/gridnode']) cpSync(join(source, name), join(root, name))
  writeFileSync(join(root, 'package-lock.json'), '{"first": 1}')
  writeFileSync(join(programs, 'npm'), fakeNpm)
  chmodSync(join(programs, 'npm'), 0o755)
  writeNode(programs, 'v26.1.0')
  const tools = toolsIn(join(top, 'tools'))
  const callFile = join(top, 'calls')
  const { NODE_COMPILE_CACHE: _, XDG_CACHE_HOME: __, ...env } = process.env
  return {
    root,
    tools,
    programs,
    env: {
      ...env,
      CALLS: callFile,
      PATH: `${join(root, 'node_modules/.bin')}:${programs}:${tools}`,
    },
    calls: () => (existsSync(callFile) ? readFileSync(callFile, 'utf8').trim().split('\n') : []),
  }
}

function sh(
  at: Checkout,
  command: string,
  env: Record<string, string> = {},
  cwd = '/',
): {
  code: number | null
  out: string
  err: string
} {
  const ran = spawnSync('/bin/sh', ['-c', command], {
    cwd,
    encoding: 'utf8',
    timeout: 600_000,
    env: { ...at.env, ROOT: at.root, ...env },
  })
  return { code: ran.status, out: ran.stdout, err: ran.stderr }
}

const setup = suite('cli/setup')

setup(
  'installs dependencies once from any directory, and again when the lock file changes',
  (ctx) => {
    const at = checkout(ctx)
    const first = sh(at, 'sh "$ROOT/cli/setup"')
    assert.equal([first.code, first.out], [0, ''])
    assert.match(first.err, 'gridnode setup: done')
    assert.equal(at.calls().length, 1)
    assert.match(at.calls()[0] ?? '', `${at.root} ci --include=dev --include=optional`)
    const second = sh(at, 'sh cli/setup', {}, at.root)
    assert.equal([second.code, second.out, second.err, at.calls().length], [0, '', '', 1])
    writeFileSync(join(at.root, 'package-lock.json'), '{"second": 2}')
    assert.equal(sh(at, 'cd "$ROOT/cli" && sh setup').code, 0)
    assert.equal(at.calls().length, 2)
    rmSync(join(at.root, 'node_modules'), { recursive: true })
    assert.equal(sh(at, 'sh "$ROOT/cli/setup"').code, 0)
    assert.equal(at.calls().length, 3)
  },
)

setup('installs nothing when the lock file lists the same packages', (ctx) => {
  const at = checkout(ctx)
  const lock = (version: string, of: string, dev: string): string =>
    `{\n  "version": "${version}",\n  "packages": {\n    "node_modules/a": {\n` +
    `      "version": "${of}",\n${dev}      "license": "MIT"\n    }\n  }\n}\n`
  const calls = (text: string): number => {
    writeFileSync(join(at.root, 'package-lock.json'), text)
    assert.equal(sh(at, 'sh "$ROOT/cli/setup"').code, 0)
    return at.calls().length
  }
  assert.equal(calls(lock('1.0.0', '3.0.0', '')), 1)
  assert.equal(calls(lock('1.1.0', '3.0.0', '      "dev": true,\n')), 1)
  assert.equal(calls(lock('1.1.0', '3.0.1', '')), 2)
})

setup('runs npm only once when several setup scripts start at the same time', async (ctx) => {
  const at = checkout(ctx)
  const codes = await Promise.all(
    [1, 2, 3].map(
      () =>
        new Promise((resolve, reject) => {
          const child = spawn('/bin/sh', [join(at.root, 'cli/setup')], {
            env: at.env,
            stdio: 'ignore',
          })
          child.once('error', reject)
          child.once('exit', resolve)
        }),
    ),
  )
  assert.equal(codes, [0, 0, 0])
  assert.equal(at.calls().length, 1)
})

setup(
  'reports an npm failure with its cause, and the next run completes the installation',
  (ctx) => {
    const at = checkout(ctx)
    const network = sh(at, 'sh "$ROOT/cli/setup"', { NPM_FAILS: 'code ENOTFOUND' })
    assert.equal([network.code, network.out], [1, ''])
    assert.match(network.err, 'npm error code ENOTFOUND')
    assert.match(network.err, 'could not reach its package registry')
    const other = sh(at, 'sh "$ROOT/cli/setup"', { NPM_FAILS: 'code EUSAGE' })
    assert.equal(other.code, 1)
    assert.match(other.err, /code EUSAGE[^]*npm ci failed/)
    assert.equal(sh(at, 'sh "$ROOT/cli/setup"').code, 0)
  },
)

setup('reports a missing npm, and a missing or older Node.js, and installs nothing', (ctx) => {
  const at = checkout(ctx)
  const errorWith = (...path: string[]): string => {
    const { code, err } = sh(at, 'sh "$ROOT/cli/setup"', { PATH: [...path, at.tools].join(':') })
    assert.equal([code, at.calls(), err.trim().split('\n').length], [1, [], 1])
    return err
  }
  assert.match(errorWith(), 'Node.js 26 or later is required, but the PATH has none')
  const node = writeNode(at.programs, 'v24.9.0')
  assert.match(errorWith(at.programs), `26 or later is required, but ${node} is v24.9.0`)
  assert.match(errorWith(dirname(writeNode(ctx.tmp(), 'v26.0.0'))), 'npm is not on the PATH')
})

setup('links the first recent Node.js, and another one only once that is unusable', (ctx) => {
  const at = checkout(ctx)
  writeNode(at.programs, 'v20.0.0')
  const [first, second] = [writeNode(ctx.tmp(), 'v26.0.0'), writeNode(ctx.tmp(), 'v30.0.0')]
  const linkedWith = (node: string): string => {
    const PATH = `${at.env['PATH']}:${dirname(node)}`
    assert.equal(sh(at, 'sh "$ROOT/cli/setup"', { PATH }).code, 0)
    return readlinkSync(join(at.root, 'node_modules/.bin/node'))
  }
  assert.equal([linkedWith(first), linkedWith(second)], [first, first])
  rmSync(first)
  assert.equal([linkedWith(second), at.calls().length], [second, 1])
})

const launcher = suite('the cli/gridnode launcher')

launcher('passes its arguments unchanged, through symbolic links and from any directory', (ctx) => {
  const at = checkout(ctx)
  assert.equal(sh(at, 'sh "$ROOT/cli/setup"').code, 0)
  const links = ctx.tmp()
  symlinkSync(join(at.root, 'cli/gridnode'), join(links, 'first'))
  symlinkSync('first', join(links, 'gridnode'))
  const expected = [
    `v26.1.0 cache=${at.root}/node_modules/.cache/gridnode`,
    '<--disable-warning=ExperimentalWarning>',
    `<${at.root}/cli/main.ts>`,
    '<a b>',
    '<>',
    '<*>',
    '',
  ].join('\n')
  const ways = [
    '"$ROOT/cli/gridnode"',
    '"$LINKS/gridnode"',
    'cd "$LINKS" && ./gridnode',
    'cd "$ROOT" && cli/gridnode',
    'cd "$ROOT/cli" && sh gridnode',
    'PATH="$LINKS:$PATH" && gridnode',
  ]
  for (const way of ways) {
    const ran = sh(at, `${way} 'a b' '' '*'`, { LINKS: links })
    assert.equal([way, ran.code, ran.out, ran.err], [way, 0, expected, ''])
  }
})

launcher('explains what to do in a checkout that was not set up', (ctx) => {
  const at = checkout(ctx)
  const ran = sh(at, '"$ROOT/cli/gridnode" status')
  assert.equal([ran.code, ran.out], [1, ''])
  assert.match(ran.err, `not set up: ${at.root}`)
  assert.match(ran.err, "Run 'npm start' there, or 'sh cli/setup' once.")
})

/** An installation of npm in `prefix`. `start` returns the version of the Node.js, or the error. */
function installation(ctx: Context) {
  const at = checkout(ctx)
  const prefix = ctx.tmp()
  const root = join(prefix, 'lib/node_modules/gridnode')
  cpSync(join(source, 'cli/gridnode'), join(root, 'cli/gridnode'))
  for (const name of ['lib', 'node_modules']) mkdirSync(join(root, name))
  writeFileSync(join(root, 'lib/main.js'), '')
  const start = (...nodes: string[]): string => {
    const PATH = [...nodes.map((one) => dirname(one)), at.tools].join(':')
    const { code, out, err } = sh(at, '"$ROOT/cli/gridnode" status', { ROOT: root, PATH })
    assert.equal([code, out === ''], err === '' ? [0, false] : [1, true])
    return err || out.split(' ')[0]!
  }
  return { prefix, start, linked: join(root, 'node_modules/.bin/node') }
}

launcher('keeps the Node.js of its first start, whatever the PATH is later', (ctx) => {
  const { start } = installation(ctx)
  const [old, first, other] = ['v25.9.0', 'v26.0.0', 'v27.0.0'].map((one) =>
    writeNode(ctx.tmp(), one),
  ) as [string, string, string]
  assert.match(start(), 'Node.js 26 or later is required, but the PATH has none.')
  assert.match(start(old), `Node.js 26 or later is required, but ${old} is v25.9.0.`)
  assert.equal([start(old, first), start(), start(old), start(other)], Array(4).fill('v26.0.0'))
  rmSync(first)
  assert.match(start(old), `${first}, with which gridnode was set up, is missing`)
  assert.equal([start(other), start()], ['v27.0.0', 'v27.0.0'])
})

launcher("finds the Node.js in npm's prefix without the PATH", (ctx) => {
  const { prefix, start } = installation(ctx)
  writeNode(join(prefix, 'bin'), 'v26.0.0')
  assert.equal(start(), 'v26.0.0')
})

launcher("uses another user's Node.js, but does not keep it", (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('needs root, to give a file away')
  const { start } = installation(ctx)
  const node = writeNode(ctx.tmp(), 'v26.0.0')
  chownSync(node, 65_534, 65_534)
  assert.equal(start(node), 'v26.0.0')
  assert.match(start(), 'the PATH has none')
})

launcher('uses the PATH if the linked Node.js does not start, or reports why', (ctx) => {
  const { start, linked } = installation(ctx)
  const [node, other] = [writeNode(ctx.tmp(), 'v26.0.0'), writeNode(ctx.tmp(), 'v27.0.0')]
  assert.equal(start(node), 'v26.0.0')
  const failures = [
    ['#!/bin/sh\necho "version GLIBC_2.28 not found" >&2; exit 1\n', 'GLIBC_2.28 not found'],
    // As with musl, the program's loader is missing.
    ['#!/nowhere/ld-linux.so\n', 'not found'],
  ] as const
  for (const [program, reason] of failures) {
    writeFileSync(node, program)
    assert.equal(start(other), 'v27.0.0')
    assert.match(start(), new RegExp(`${RegExp.escape(linked)} does not run: .*${reason}`))
  }
})

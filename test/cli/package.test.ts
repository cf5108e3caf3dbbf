// Tests the program as users install it: from the package file and from git, into folders with a
// space in their names, outside any checkout. Each installation runs the demo.
// takes 170 s
// full suite only

import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { assert, suite, type Context } from '../harness.ts'

const t = suite('npm package')
const root = join(import.meta.dirname, '../..')
const nobody = 65_534
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  version: string
}

interface Place {
  readonly cwd: string
  readonly env?: Readonly<Record<string, string>>
  readonly uid?: number
}

/**
 * The variables with which this machine reaches its package registry: a proxy and custom
 * certificates.
 */
const network = Object.fromEntries(
  Object.entries(process.env).filter(([name]) =>
    /^(NODE_EXTRA_CA_CERTS|SSL_CERT_\w+|\w+_proxy|npm_config_(registry|cafile|cache))$/i.test(name),
  ),
)

/** Runs a program to completion without this test's environment, and returns its output. */
function run(program: string, args: readonly string[], place: Place): string {
  const { PATH, HOME } = process.env
  const path = PATH?.split(':')
    .filter((folder) => !folder.startsWith(root))
    .join(':')
  const ran = spawnSync(program, args, {
    encoding: 'utf8',
    timeout: 600_000,
    maxBuffer: 1 << 26,
    ...place,
    ...(place.uid === undefined ? {} : { gid: place.uid }),
    env: { ...network, PATH: path, HOME, ...place.env },
  })
  const said = `${ran.error?.message ?? ''}${ran.stdout}${ran.stderr}`
  assert.equal(ran.status, 0, `${program} ${args.join(' ')}\n${said}`)
  return ran.stdout
}

/** Commits the current files of this checkout to a separate repository. */
function repositoryOf(ctx: Context): string {
  const folder = join(ctx.tmp(), 'its repository')
  const list = ['ls-files', '-z', '--cached', '--others', '--exclude-standard']
  for (const path of run('git', list, { cwd: root }).split('\0')) {
    if (path === '') continue
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    cpSync(join(root, path), join(folder, path))
  }
  const git = (...args: readonly string[]): string => run('git', args, { cwd: folder })
  git('init', '--quiet')
  git('add', '--all')
  git('-c', 'user.name=test', '-c', 'user.email=test@example.org', 'commit', '--quiet', '-m', 'all')
  return folder
}

function runsTheDemo(text: string, demo: string): void {
  assert.match(text, /10 of 10 tasks done/)
  assert.match(text, /Verified: 3 ledgers/)
  assert.ok(
    text.includes(`\n  ${demo} --keep\n`),
    'the demo suggests commands that work in this installation',
  )
}

t('installs from the package file without scripts, and runs as another user', (ctx) => {
  const top = ctx.tmp()
  chmodSync(top, 0o755)
  const folder = join(top, 'a folder')
  mkdirSync(folder)
  run('npm', ['pack', '--silent', '--pack-destination', folder], { cwd: repositoryWith(ctx) })
  const file = join(folder, `gridnode-${version}.tgz`)
  const files = run('tar', ['-tzf', file], { cwd: folder }).split('\n')
  const others = files.filter((path) => /\.tsx?$|\/test\/|node_modules/.test(path))
  assert.equal(others, [], 'the package contains only run-time files')
  const page = ['console-page.html', 'icon.svg'].map((name) => `node/console/page/${name}`)
  for (const path of [
    'LICENSE',
    'README.md',
    'lib/main.js',
    'lib/compat.cjs',
    'lib/compat-script.js',
    'lib/LICENCES.txt',
    'lib/console-page.json',
    ...page,
  ]) {
    assert.ok(files.includes(`package/${path}`), path)
  }
  const prefix = join(folder, 'a prefix')
  run(
    'npm',
    ['install', '--global', '--ignore-scripts', '--prefer-offline', '--prefix', prefix, file],
    { cwd: folder },
  )
  const program = join(prefix, 'bin/gridnode')
  assert.equal(run(program, ['version'], { cwd: '/' }), `gridnode ${version}\n`)
  const home = join(top, 'a home')
  mkdirSync(home)
  const isRoot = process.getuid?.() === 0
  if (isRoot) chownSync(home, nobody, nobody)
  const place = { cwd: home, env: { HOME: home, TMPDIR: home }, ...(isRoot ? { uid: nobody } : {}) }
  runsTheDemo(run(program, ['demo'], place), 'gridnode demo')
  assert.equal(
    readdirSync(home).filter((name) => !name.startsWith('.')),
    [],
    'no files are left behind',
  )
})

t('installs from git into a project', (ctx) => {
  const repository = repositoryOf(ctx)
  const project = join(ctx.tmp(), 'a project')
  mkdirSync(project)
  run('npm', ['init', '--yes'], { cwd: project })
  const address = `git+file://${encodeURI(repository)}`
  run('npm', ['install', '--prefer-offline', address], { cwd: project })
  runsTheDemo(run('npx', ['gridnode', 'demo'], { cwd: project }), 'npx gridnode demo')
})

/** Packing writes `lib/`, and other tests read this checkout meanwhile. */
function repositoryWith(ctx: Context): string {
  const repository = repositoryOf(ctx)
  symlinkSync(join(root, 'node_modules'), join(repository, 'node_modules'))
  return repository
}

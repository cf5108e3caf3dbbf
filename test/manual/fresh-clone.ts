// Runs the documented installation commands in a fresh clone, with the machine's own Node and npm.

import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { blocksOf, read, root, section } from '../docs/pages.ts'
import { assert, type Context } from '../harness.ts'

export const { version } = JSON.parse(read('package.json')) as { version: string }

interface Place {
  readonly cwd: string
  readonly env?: Readonly<Record<string, string>>
  /** A command prefix. */
  readonly within?: readonly string[]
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

/** Runs a program with the machine's own Node and without this test's environment. */
export function run(program: string, args: readonly string[], place: Place): string {
  const { PATH, HOME } = process.env
  const path = PATH?.split(':')
    .filter((folder) => !folder.includes('/node_modules/'))
    .join(':')
  const [first, ...rest] = [...(place.within ?? []), program, ...args]
  const ran = spawnSync(first!, rest, {
    encoding: 'utf8',
    timeout: 600_000,
    maxBuffer: 1 << 26,
    cwd: place.cwd,
    env: { ...network, PATH: path, HOME, npm_config_prefer_offline: 'true', ...place.env },
  })
  const said = `${ran.error?.message ?? ''}${ran.stdout}${ran.stderr}`
  assert.equal(ran.status, 0, `${program} ${args.join(' ')}\n${said}`)
  return ran.stdout
}

/** Commits the current files of this checkout to a separate repository. */
export function repositoryOf(ctx: Context): string {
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

export function runsTheDemo(text: string, demo: string): void {
  assert.match(text, /10 of 10 tasks done/)
  assert.match(text, /Verified: 3 ledgers/)
  assert.ok(
    text.includes(`\n  ${demo} --keep\n`),
    'the demo suggests commands that work in this installation',
  )
}

/** Follows "Installation with npm", with `prefix` as the global prefix. Returns the program. */
export function installWithNpm(
  source: 'git' | 'file',
  {
    repository,
    prefix,
    within = [],
  }: Pick<Place, 'within'> & { readonly repository: string; readonly prefix: string },
): string {
  const page = section(read('docs/deploy/README.md'), (line) => line.endsWith('with npm'))
  const [git = '', file = '', ...untested] = blocksOf(page)
  assert.equal(untested, [])
  const script = { git, file }[source].replace('URL', `file://${encodeURI(repository)}`)
  const cwd = source === 'git' ? dirname(prefix) : repository
  run('sh', ['-ec', script], { cwd, within, env: { npm_config_prefix: prefix } })
  return join(prefix, 'bin/gridnode')
}

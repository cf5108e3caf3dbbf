// Tests the documented installations with npm: from the package file and from git, into folders
// with a space in their names. test/outside/installations.ts tests the other commands of a clone.

import { chmodSync, chownSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { requiredFiles } from '../cli/build/required-files.ts'
import { read } from '../docs/pages.ts'
import { assert, suite } from '../harness.ts'
import { installWithNpm, repositoryOf, run, runsTheDemo, version } from '../manual/fresh-clone.ts'

const t = suite('npm package')
const nobody = 65_534

t('installs from the package file without scripts, and runs as another user', (ctx) => {
  const top = ctx.tmp()
  chmodSync(top, 0o755)
  const repository = repositoryOf(ctx)
  const program = installWithNpm('file', { repository, prefix: join(top, 'a prefix') })
  const files = run('tar', ['-tzf', `gridnode-${version}.tgz`], { cwd: repository }).split('\n')
  const { packages } = JSON.parse(read('package-lock.json')) as {
    packages: Record<string, { inBundle?: boolean }>
  }
  const bundled = Object.keys(packages).filter((path) => packages[path]?.inBundle)
  const others = files
    .filter((path) => !bundled.some((directory) => path.startsWith(`package/${directory}/`)))
    .filter((path) => /\.tsx?$|\/test\/|node_modules/.test(path))
  assert.equal(others, [], 'the package contains only run-time files')
  for (const path of requiredFiles(['x86_64', 'aarch64'])) {
    assert.ok(files.includes(`package/${path}`), path)
  }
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

t('installs globally from git', (ctx) => {
  const cwd = ctx.tmp()
  const prefix = join(cwd, 'a prefix')
  const program = installWithNpm('git', { repository: repositoryOf(ctx), prefix })
  // This needs the bundled Node and both native modules.
  const init = 'init --dir site --scheduler none --found physics a.example'
  assert.match(run(program, init.split(' '), { cwd }), 'federation physics founded')
})

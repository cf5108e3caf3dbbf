// Runs the installation commands of the manual that test/outside/npm-package.ts omits, each in a fresh
// clone with the machine's own Node and npm.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { blocksOf, read } from '../docs/pages.ts'
import { assert, suite } from '../harness.ts'
import { installWithNpm, repositoryOf, run, runsTheDemo, version } from '../manual/fresh-clone.ts'
import { compilers, crossCompilers, withoutPrograms } from '../manual/without-programs.ts'

const t = suite('installation from a fresh clone')

/** Returns the text of the page that matches, so that a test fails if the page changes. */
function commandOf(page: string, pattern: RegExp): string {
  const [command = ''] = pattern.exec(read(page)) ?? []
  assert.ok(command !== '', `${page} has ${pattern}`)
  return command
}

t('the first command of the README runs the demo without a compiler', (ctx) => {
  const command = commandOf('README.md', /^ {4}npm .*/m)
  const place = { cwd: repositoryOf(ctx), within: withoutPrograms(ctx, compilers) }
  runsTheDemo(run('sh', ['-ec', command], place), 'npm start --')
})

t('the setup commands of the tutorial put the program in the PATH', (ctx) => {
  const [commands] = blocksOf(read('docs/tutorial.md'))
  const script = `${commands}cd / && gridnode version`
  assert.equal(run('bash', ['-ec', script], { cwd: repositoryOf(ctx) }), `gridnode ${version}\n`)
})

t('the build command of docs/admin/ writes the packages and the archive', (ctx) => {
  const script = `${commandOf('docs/admin/install.md', /npm run \w+/)}; cd dist; sha256sum -c SHA256SUMS`
  const place = { cwd: repositoryOf(ctx), within: withoutPrograms(ctx, crossCompilers) }
  const output = run('sh', ['-ec', script], place)
  for (const ending of ['.deb', '.rpm', '.tar.gz']) assert.match(output, `${ending}: OK`)
})

t('a global installation from git replaces an earlier one', (ctx) => {
  const cwd = ctx.tmp()
  const places = { repository: repositoryOf(ctx), prefix: join(cwd, 'a prefix') }
  installWithNpm('file', places)
  runsTheDemo(run(installWithNpm('git', places), ['demo'], { cwd }), 'gridnode demo')
})

t('installs from git into a project', (ctx) => {
  const repository = repositoryOf(ctx)
  const project = join(ctx.tmp(), 'a project')
  mkdirSync(project)
  run('npm', ['init', '--yes'], { cwd: project })
  const address = `git+file://${encodeURI(repository)}`
  run('npm', ['install', address], { cwd: project })
  runsTheDemo(run('npx', ['gridnode', 'demo'], { cwd: project }), 'npx gridnode demo')
})

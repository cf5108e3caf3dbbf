// Tests the archive and the contents of the DEB, without a network. Unpacked into a folder with a
// space in its name, the archive runs the demo with only system programs in the PATH.
// test/outside/ tests the installation with npm, dpkg and rpm.
//
// group: release-files

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { writeArchive } from '../../../cli/build/archive.ts'
import { missingTools, writePackages } from '../../../cli/build/packages.ts'
import { runTool } from '../../../cli/build/run-tool.ts'
import { assert, suite } from '../../harness.ts'
import { requiredFiles } from './required-files.ts'

const t = suite('release files')
const root = join(import.meta.dirname, '../../..')
let program = ''

t.before(async (ctx) => {
  const folder = join(ctx.tmp(), 'a folder')
  mkdirSync(folder)
  const archive = await writeArchive(root, ctx.tmp(), 1)
  const unpacked = spawnSync('tar', ['-xzf', archive, '-C', folder], { encoding: 'utf8' })
  assert.equal([unpacked.status, unpacked.stderr], [0, ''])
  program = join(folder, readdirSync(folder)[0]!)
})

t('the files that package.json selects include all required ones', () => {
  assert.equal(
    requiredFiles().filter((path) => !existsSync(join(program, path))),
    [],
  )
})

t('the DEB has a checksum, and contains a working program and its manual', (ctx) => {
  if (missingTools(['deb']).length > 0) ctx.skip('needs dpkg-deb')
  const [directory, tree] = [ctx.tmp(), ctx.tmp()]
  const { deb } = writePackages(program, { directory, formats: ['deb'], isCompressed: false })
  assert.match(runTool('sha256sum', ['--check', 'SHA256SUMS'], directory), /\.deb: OK\n$/)
  runTool('dpkg-deb', ['--extract', deb, tree])
  assert.match(runTool(join(tree, 'opt/gridnode/cli/gridnode'), ['version']), /^gridnode \d/)
  assert.match(runTool('zcat', ['usr/share/man/man1/gridnode-submit.1.gz'], tree), /^\.TH/)
})

t('the archive contains everything that the program needs, including Node.js', (ctx) => {
  const temporary = ctx.tmp()
  const demo = spawnSync(join(program, 'cli/gridnode'), ['demo'], {
    cwd: '/',
    encoding: 'utf8',
    env: { PATH: '/usr/bin:/bin', HOME: temporary, TMPDIR: temporary },
  })
  assert.equal(demo.status, 0, demo.stdout + demo.stderr)
  assert.match(demo.stdout, /Verified: 3 ledgers/)
  assert.match(demo.stdout, /^ {2}gridnode demo --keep$/m)
})

t('each entry point of the compiled program rejects an older Node.js', () => {
  const older =
    "data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '24.0.0' })"
  for (const entry of ['main.js', 'compat.cjs', 'submit.cjs']) {
    const args = ['--import', older, join(program, 'lib', entry), 'version']
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.equal([status, stdout], [1, ''])
    assert.match(stderr, /^gridnode: Node.js 26 or later is required, but .*\n$/)
  }
})

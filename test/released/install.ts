// Installs a release from the Git history: `install.ts COMMIT DIRECTORY`. Does nothing if it is
// installed. The caller must hold a lock on DIRECTORY.

import { execFileSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const checkout = join(import.meta.dirname, '..', '..')
const [commit = '', root = ''] = process.argv.slice(2)
const stamp = join(root, `.installed-with-${process.version}`)

if (!existsSync(stamp)) {
  const archive = `${root}.tar`
  rmSync(root, { recursive: true, force: true })
  mkdirSync(root)
  execFileSync('git', ['-C', checkout, 'archive', '--output', archive, commit])
  execFileSync('tar', ['-xf', archive, '-C', root])
  rmSync(archive)
  const flags = ['--include=dev', '--omit=optional', '--ignore-scripts', '--no-audit', '--no-fund']
  execFileSync('npm', ['ci', ...flags], { cwd: root })
  // The launcher looks for Node in an optional package. It gets the one that runs the tests.
  const bin = join(root, 'node_modules', `node-linux-${process.arch}`, 'bin')
  mkdirSync(bin, { recursive: true })
  copyFileSync(process.execPath, join(bin, 'node'))
  writeFileSync(stamp, '')
}

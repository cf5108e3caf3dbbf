// Checks that the native files that gridnode ships load on RHEL 8, the oldest supported system, or
// that the program works without them.

import { spawnSync } from 'node:child_process'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'

const t = suite('shipped native binaries')
const root = join(import.meta.dirname, '../..')

/** The newest symbol versions of RHEL 8: glibc 2.28, and the libraries of GCC 8. */
const newest: Readonly<Record<string, string>> = {
  GLIBC: '2.28',
  GLIBCXX: '3.4.25',
  CXXABI: '1.3.11',
  GCC: '7.0.0',
}

/** verify-threads.test.ts verifies a ledger without it. */
const withFallback = ['node_modules/sodium-native']

/** The installed packages that are needed at run time. */
function shippedPackages(): readonly string[] {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dev?: boolean }>
  }
  return Object.entries(packages)
    .filter(([path, { dev }]) => path !== '' && !dev && existsSync(join(root, path)))
    .map(([path]) => path)
}

function versionsNeeded(file: string): readonly string[] {
  const ran = spawnSync('readelf', ['--version-info', '--wide', join(root, file)], {
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
    env: { ...process.env, LC_ALL: 'C' },
  })
  assert.equal(ran.status, 0, `readelf (binutils) failed: ${ran.error?.message ?? ran.stderr}`)
  return Array.from(ran.stdout.matchAll(/ Name: (\S+) +Flags: none/g), (found) => found[1]!)
}

function isTooNew(symbolVersion: string): boolean {
  const [library = '', version = ''] = symbolVersion.split(/_(?=\d)/)
  return version.localeCompare(newest[library] ?? '', 'en', { numeric: true }) > 0 || version === ''
}

t('need no newer system libraries than those of RHEL 8, or have a fallback', () => {
  const files = shippedPackages()
    .filter((path) => !withFallback.includes(path))
    .flatMap((path) => globSync(`${path}/**/*.{node,so}`, { cwd: root }))
    .filter((file) => !file.includes('/prebuilds/') || /\/linux-(x64|arm64)\//.test(file))
    .filter((file) => !file.includes('musl'))
  assert.ok(files.filter((file) => file.includes('classic-level')).length >= 2)
  for (const file of files) {
    const needed = versionsNeeded(file)
    assert.ok(
      needed.some((version) => version.startsWith('GLIBC_')),
      file,
    )
    assert.equal({ file, tooNew: needed.filter(isTooNew) }, { file, tooNew: [] })
  }
})

t('the symbol version check detects that libsodium needs a newer glibc than RHEL 8 has', () => {
  const file = 'node_modules/sodium-native/prebuilds/linux-x64/sodium-native.node'
  assert.ok(versionsNeeded(file).filter(isTooNew).includes('GLIBC_2.33'))
})

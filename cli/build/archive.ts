// Builds the archive for machines without npm (`npm run archive`). It contains the compiled
// program, its native packages and Node for the build platform.
//
//   dist/gridnode-VERSION-linux-x64.tar.gz     unpack anywhere and run cli/gridnode

import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
} from 'node:fs'
import { join, relative } from 'node:path'
import { bundleProgram } from './bundle.ts'

interface PackageManifest {
  readonly version: string
  readonly files: readonly string[]
  readonly dependencies?: Readonly<Record<string, string>>
}

const platform = `${process.platform}-${process.arch}`

/** Builds the archive and returns its path. */
export async function writeArchive(
  root: string,
  directory: string,
  gzipLevel = 6,
): Promise<string> {
  const { version, files } = readManifest(root)
  const name = `gridnode-${version}-${platform}`
  mkdirSync(directory, { recursive: true })
  const scratch = mkdtempSync(join(directory, '.making-'))
  try {
    const top = join(scratch, name)
    await bundleProgram(root, top)
    const patterns = [...files.filter((one) => one !== 'lib'), 'LICENSE', 'README.md']
    for (const path of globSync(patterns, { cwd: root })) {
      cpSync(join(root, path), join(top, path), { recursive: true })
    }
    for (const one of packagesFor(root)) copyPackage(root, top, one)
    const archive = join(directory, `${name}.tar.gz`)
    const result = spawnSync(
      'tar',
      [
        '--create',
        `--use-compress-program=gzip -${gzipLevel}`,
        '--file',
        archive,
        '--directory',
        scratch,
        '--sort=name',
        '--owner=0',
        '--group=0',
        '--numeric-owner',
        '--mode=u+rw,go+r,go-w,a+X',
        name,
      ],
      { encoding: 'utf8' },
    )
    if (result.status !== 0)
      throw new Error(`tar failed: ${result.error?.message ?? result.stderr}`)
    return archive
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

function readManifest(directory: string): PackageManifest {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as PackageManifest
}

/** Returns the run-time packages of the compiled program, including transitive dependencies. */
function packagesFor(root: string): ReadonlySet<string> {
  const found = new Set([`node-${platform}`])
  const add = (names: readonly string[]): void => {
    for (const name of names) {
      // Some dependencies are only for other runtimes, so npm does not install them.
      if (found.has(name) || !existsSync(join(root, 'node_modules', name))) continue
      found.add(name)
      add(Object.keys(readManifest(join(root, 'node_modules', name)).dependencies ?? {}))
    }
  }
  add(Object.keys(readManifest(root).dependencies ?? {}))
  return found
}

/** Copies a package, omitting binaries for other platforms and Node's headers and manual. */
function copyPackage(root: string, top: string, name: string): void {
  const source = join(root, 'node_modules', name)
  const isNode = name === `node-${platform}`
  const excluded = isNode ? ['include', 'share'] : ['deps', 'src']
  const others = join(source, 'prebuilds')
  if (existsSync(others)) {
    excluded.push(
      ...readdirSync(others)
        .filter((one) => one !== platform)
        .map((one) => join('prebuilds', one)),
    )
  }
  cpSync(source, join(top, 'node_modules', name), {
    recursive: true,
    filter: (path) => !excluded.includes(relative(source, path)),
  })
}

if (import.meta.main) {
  const root = join(import.meta.dirname, '../..')
  const archive = await writeArchive(root, join(root, 'dist'))
  process.stdout.write(`${archive}\n`)
}

// Makes the archive for machines without npm (`npm run archive`): one file with the compiled
// program, its native packages and Node, for the platform that it is made on.
//
//   dist/gridnode-VERSION-linux-x64.tar.gz     unpack it anywhere, run cli/gridnode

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

interface Description {
  readonly version: string
  readonly files: readonly string[]
  readonly dependencies?: Readonly<Record<string, string>>
}

const platform = `${process.platform}-${process.arch}`

/** @returns the archive's path */
export async function writeArchive(root: string, folder: string): Promise<string> {
  const { version, files } = descriptionIn(root)
  const name = `gridnode-${version}-${platform}`
  mkdirSync(folder, { recursive: true })
  const scratch = mkdtempSync(join(folder, '.making-'))
  try {
    const top = join(scratch, name)
    await bundleProgram(root, top)
    const patterns = [...files.filter((one) => one !== 'lib'), 'LICENSE', 'README.md']
    for (const path of globSync(patterns, { cwd: root })) {
      cpSync(join(root, path), join(top, path), { recursive: true })
    }
    for (const one of packagesFor(root)) copyPackage(root, top, one)
    const archive = join(folder, `${name}.tar.gz`)
    const ran = spawnSync(
      'tar',
      [
        '--create',
        '--gzip',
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
    if (ran.status !== 0) throw new Error(`tar failed: ${ran.error?.message ?? ran.stderr}`)
    return archive
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

function descriptionIn(folder: string): Description {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Description
}

/** The packages that the compiled program needs at run time, with their own dependencies. */
function packagesFor(root: string): ReadonlySet<string> {
  const found = new Set([`node-${platform}`])
  const add = (names: readonly string[]): void => {
    for (const name of names) {
      // Some are only for other runtimes, and npm does not install them.
      if (found.has(name) || !existsSync(join(root, 'node_modules', name))) continue
      found.add(name)
      add(Object.keys(descriptionIn(join(root, 'node_modules', name)).dependencies ?? {}))
    }
  }
  add(Object.keys(descriptionIn(root).dependencies ?? {}))
  return found
}

/** Leaves out compiled parts for other platforms, and Node's own headers and manual. */
function copyPackage(root: string, top: string, name: string): void {
  const source = join(root, 'node_modules', name)
  const isNode = name === `node-${platform}`
  const left = isNode ? ['include', 'share'] : ['deps', 'src']
  const others = join(source, 'prebuilds')
  if (existsSync(others)) {
    left.push(
      ...readdirSync(others)
        .filter((one) => one !== platform)
        .map((one) => join('prebuilds', one)),
    )
  }
  cpSync(source, join(top, 'node_modules', name), {
    recursive: true,
    filter: (path) => !left.includes(relative(source, path)),
  })
}

if (import.meta.main) {
  const root = join(import.meta.dirname, '../..')
  const archive = await writeArchive(root, join(root, 'dist'))
  process.stdout.write(`${archive}\n`)
}

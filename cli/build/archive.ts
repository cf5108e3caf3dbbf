// Builds the archive for machines without npm (`npm run archive`). It contains the compiled
// program, its native packages and Node for the build platform.
//
//   dist/gridnode-VERSION-linux-x64.tar.gz     unpack anywhere and run cli/gridnode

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
import { basename, dirname, join, relative } from 'node:path'
import { recorderBinary } from '../../node/host/lookups/recorder-binary.ts'
import { loadAddon } from '../../node/system/addon.ts'
import { bundleProgram } from './bundle.ts'
import { runTool } from './run-tool.ts'

interface PackageManifest {
  readonly version: string
  readonly description: string
  readonly license: string
  readonly files: readonly string[]
  readonly dependencies?: Readonly<Record<string, string>>
}

/** Makes the permissions independent of the builder's umask. */
export const installedMode = 'u+rw,go+r,go-w,a+X,a-s'

const platform = `${process.platform}-${process.arch}`

/** Builds the archive and returns its path. */
export async function writeArchive(
  root: string,
  directory: string,
  gzipLevel = 6,
): Promise<string> {
  mkdirSync(directory, { recursive: true })
  const scratch = mkdtempSync(join(directory, '.making-'))
  try {
    return packArchive(await stageProgram(root, scratch), directory, gzipLevel)
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

/** Writes the contents of the archive to a new directory in `parent`, and returns its path. */
export async function stageProgram(root: string, parent: string): Promise<string> {
  const { version, files } = readManifest(root)
  const top = join(parent, `gridnode-${version}-${platform}`)
  const recorder = await recorderBinary()
  if (!recorder.ok) throw new Error(recorder.refusal.detail)
  const addon = loadAddon()
  if (!addon.ok) throw new Error(addon.refusal.detail)
  await bundleProgram(root, top)
  const patterns = [...files.filter((one) => one !== 'lib'), 'LICENSE', 'README.md']
  for (const path of globSync(patterns, { cwd: root })) {
    cpSync(join(root, path), join(top, path), { recursive: true })
  }
  for (const one of packagesFor(root)) copyPackage(root, top, one)
  return top
}

/** @param top the result of `stageProgram` */
export function packArchive(top: string, directory: string, gzipLevel: number): string {
  const archive = join(directory, `${basename(top)}.tar.gz`)
  runTool('tar', [
    '--create',
    `--use-compress-program=gzip -${gzipLevel}`,
    `--file=${archive}`,
    `--directory=${dirname(top)}`,
    '--sort=name',
    '--owner=0',
    '--group=0',
    '--numeric-owner',
    `--mode=${installedMode}`,
    basename(top),
  ])
  return archive
}

export function readManifest(directory: string): PackageManifest {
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
    filter: (path) => !excluded.includes(relative(source, path)) && !path.endsWith('.bare'),
  })
}

if (import.meta.main) {
  const root = join(import.meta.dirname, '../..')
  const archive = await writeArchive(root, join(root, 'dist'))
  process.stdout.write(`${archive}\n`)
}

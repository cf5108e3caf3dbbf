// Copies the files that the compiled program needs, for an archive or for another machine.

import { cpSync, existsSync, globSync, readFileSync, realpathSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { packageAdvice } from '../../node/system/c-programs.ts'
import { failure } from './failure.ts'

interface PackageManifest {
  readonly version: string
  readonly description: string
  readonly license: string
  readonly files: readonly string[]
  readonly dependencies?: Readonly<Record<string, string>>
}

interface Copy {
  /** A checkout or an installation. */
  readonly root: string
  readonly top: string
  /** Such as `linux-x64`. */
  readonly platform: string
}

export function readManifest(directory: string): PackageManifest {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as PackageManifest
}

/** npm may install a dependency inside a package or next to it. */
function findPackage(from: string, name: string): string | undefined {
  const path = join(from, 'node_modules', name)
  if (existsSync(path)) return realpathSync(path)
  return dirname(from) === from ? undefined : findPackage(dirname(from), name)
}

/**
 * An archive or a system package has the native packages of only one platform.
 *
 * @throws `platform` if one of them has no binary for `platform`
 */
export function requirePlatform(root: string, platform: string): void {
  for (const name of Object.keys(readManifest(root).dependencies ?? {})) {
    const source = findPackage(root, name)
    const prebuilds = source && join(source, 'prebuilds')
    if (prebuilds && existsSync(prebuilds) && !existsSync(join(prebuilds, platform)))
      throw failure(
        'platform',
        `this installation has no ${name} for ${platform}; ${packageAdvice}`,
      )
  }
}

/**
 * Copies everything but `lib` and Node.
 *
 * @throws `platform` as `requirePlatform` does
 */
export function copyProgramFiles({ root, top, platform }: Copy): void {
  requirePlatform(root, platform)
  const files = readManifest(root).files.filter((one) => one !== 'lib')
  for (const path of globSync([...files, 'package.json', 'LICENSE', 'README.md'], { cwd: root })) {
    cpSync(join(root, path), join(top, path), { recursive: true })
  }
  const dependents = [root]
  for (const dependent of dependents) {
    for (const name of Object.keys(readManifest(dependent).dependencies ?? {})) {
      const [source, target] = [findPackage(dependent, name), join(top, 'node_modules', name)]
      // Some dependencies are only for other runtimes, so npm does not install them.
      if (source === undefined || existsSync(target)) continue
      const prebuilds = join(source, 'prebuilds')
      const filter = (path: string): boolean =>
        dirname(path) === prebuilds
          ? basename(path) === platform
          : !['deps', 'src'].includes(relative(source, path)) && !path.endsWith('.bare')
      cpSync(source, target, { recursive: true, filter })
      dependents.push(source)
    }
  }
}

// Packs this installation of the program, and its Node, for a cluster [CONNECT-3].

import { execFile } from 'node:child_process'
import {
  cpSync,
  existsSync,
  globSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { failure, messageOf } from '../../../base/failure.ts'
import { copyProgramFiles, findPackage, readManifest } from '../../../base/program-files.ts'

/** The archives are gzipped tar files. A platform is named like `linux-x64`. */
export interface Payload {
  readonly version: string
  /** Returns undefined for a platform that the program does not support. */
  nodeVersion(platform: string): string | undefined
  /** `id` is the version, `+`, and a hash of the program. */
  program(platform: string): Promise<{ readonly id: string; readonly archive: Buffer }>
  node(platform: string): Promise<Buffer>
}

const ownRoot = dirname(fileURLToPath(new URL('../../../../package.json', import.meta.url)))
const limits = { timeout: 15 * 60_000, maxBuffer: 2 ** 28 }

export function openPayload(signal: AbortSignal, root = ownRoot): Payload {
  const { version, optionalDependencies = {} } = readManifest(root)
  const nodeVersion = (platform: string) => optionalDependencies[`node-${platform}`]
  // The variable keeps the tar of macOS from adding files.
  const env = { ...process.env, COPYFILE_DISABLE: '1' }
  const run = async (program: string, ...args: string[]): Promise<Buffer> =>
    (await promisify(execFile)(program, args, { ...limits, env, signal, encoding: 'buffer' }))
      .stdout
  const pack = (directory: string, ...paths: string[]): Promise<Buffer> =>
    run('tar', '-c', '--format=ustar', '-zf', '-', '-C', directory, ...paths)

  const bundler = join(root, 'cli/build/bundle.ts')
  let compiled: Promise<string> | undefined
  /** A checkout is compiled once for each state of its sources. */
  async function compile(): Promise<string> {
    const sources = globSync(['{cli,node,protocol}/**', 'package*.json'], { cwd: root }).toSorted()
    const times = sources.map((path) => statSync(join(root, path)).ctimeMs)
    const directory = join(root, '.cache/connect', sha256Hex(times.join()).slice(0, 12))
    if (existsSync(directory)) return directory
    rmSync(dirname(directory), { recursive: true, force: true })
    await run(process.execPath, bundler, `${directory}.${process.pid}`)
    renameSync(`${directory}.${process.pid}`, directory)
    return directory
  }

  const program = oncePerPlatform(async (platform, top) => {
    const lib = join(top, 'lib')
    const from = existsSync(bundler) ? await (compiled ??= compile()) : root
    cpSync(join(from, 'lib'), lib, { recursive: true })
    copyProgramFiles({ root, top, platform })
    const files = ['../package.json', '../cli/gridnode', ...readdirSync(lib).toSorted()]
    const hash = sha256Hex(
      platform + files.map((one) => sha256Hex(readFileSync(join(lib, one)))).join(),
    )
    return { id: `${version}+${hash.slice(0, 12)}`, archive: await pack(top, '.') }
  })
  const node = oncePerPlatform(async (platform, scratch) => {
    const name = `node-${platform}`
    const installed = findPackage(root, name)
    if (installed === undefined) {
      // npm installs only the Node of this machine's platform, unless it is forced.
      const options = ['--force', '--ignore-scripts', '--no-audit', '--loglevel=error']
      await run(
        'npm',
        'install',
        `--prefix=${scratch}`,
        ...options,
        `${name}@${nodeVersion(platform)}`,
      ).catch((error: unknown) => {
        throw failure(
          'platform',
          `npm cannot download ${name} here: ${messageOf(error).slice(0, 400)}`,
        )
      })
    }
    return await pack(installed ?? join(scratch, 'node_modules', name), 'bin/node', 'LICENSE')
  })
  return { version, nodeVersion, program, node }
}

/** A failure is not remembered. */
function oncePerPlatform<T>(
  build: (platform: string, scratch: string) => Promise<T>,
): (platform: string) => Promise<T> {
  const results = new Map<string, Promise<T>>()
  const attempt = async (platform: string): Promise<T> => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'gridnode-connect-'))
    return await build(platform, scratch.path)
  }
  return (platform) => {
    const result = results.get(platform) ?? attempt(platform)
    results.set(platform, result)
    result.catch(() => results.delete(platform))
    return result
  }
}

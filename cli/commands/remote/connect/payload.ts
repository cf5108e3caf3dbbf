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
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import {
  cPrograms,
  installationRoot as root,
  machineOf,
} from '../../../../node/system/c-programs.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import {
  collectPrograms,
  writePrograms,
  type CarriedPrograms,
} from '../../../base/carried-programs.ts'
import { copyProgramFiles, readManifest, requirePlatform } from '../../../base/program-files.ts'
import { linkNode, nodeVersionFor, writeNode } from './node-runtime.ts'

/** The archives are gzipped tar files. A platform is named like `linux-x64`. */
export interface Payload {
  readonly version: string
  /** As `node --version` prints it. */
  nodeVersion(platform: string): string
  /** The programs in C that this machine neither has nor can compile for the platform. */
  missing(platform: string): CarriedPrograms['missing']
  recorderSources(): Promise<Buffer>
  /** Distinguishes the builds of one version. @throws `platform` if none can be made for it */
  hash(platform: string): Promise<string>
  program(platform: string): Promise<Buffer>
  node(platform: string): Promise<Buffer>
}

const limits = { timeout: 15 * 60_000, maxBuffer: 2 ** 28 }

export function openPayload(signal: AbortSignal): Payload {
  const { version } = readManifest(root)
  const machineFor = (platform: string) => machineOf(platform.replace('linux-', ''))!
  // The variable keeps the tar of macOS from adding files.
  const env = { ...process.env, COPYFILE_DISABLE: '1' }
  const run = async (program: string, ...args: string[]): Promise<Buffer> =>
    (await promisify(execFile)(program, args, { ...limits, env, signal, encoding: 'buffer' }))
      .stdout
  const pack = async (directory: string, ...paths: string[]): Promise<Buffer> =>
    promisify(gzip)(
      await run('tar', '-c', '--format=ustar', '-f', '-', '-C', directory, ...paths),
      { level: 3, chunkSize: 2 ** 20 },
    )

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

  const findLib = async (): Promise<string> =>
    join(existsSync(bundler) ? await (compiled ??= compile()) : root, 'lib')

  const collected = new Map<string, CarriedPrograms>()
  function programsFor(platform: string): CarriedPrograms {
    const programs = collected.get(platform) ?? collectPrograms([machineFor(platform)])
    // The user may install a compiler, and try again.
    if (!programs.missing.some(({ name }) => name === 'recorder')) collected.set(platform, programs)
    return programs
  }

  const hash = oncePerPlatform(async (platform) => {
    // This comes before any advice to install a compiler, which would not help.
    requirePlatform(root, platform)
    const lib = await findLib()
    const files = ['../package.json', '../cli/gridnode', ...readdirSync(lib).toSorted()]
    const contents = [
      ...files.map((one) => readFileSync(join(lib, one))),
      ...programsFor(platform).files.values(),
    ]
    const hashes = contents.map((bytes) => sha256Hex(bytes))
    return sha256Hex(platform + hashes.join()).slice(0, 12)
  })
  const program = oncePerPlatform(async (platform, top) => {
    cpSync(await findLib(), join(top, 'lib'), { recursive: true })
    writePrograms(programsFor(platform), top)
    copyProgramFiles({ root, top, platform })
    linkNode(top)
    return await pack(top, '.')
  })
  const node = oncePerPlatform(async (platform, scratch) => {
    await writeNode(scratch, machineFor(platform), signal)
    return await pack(scratch, '.')
  })
  return {
    version,
    nodeVersion: (platform) => nodeVersionFor(machineFor(platform)),
    hash,
    program,
    node,
    missing: (platform) => programsFor(platform).missing,
    recorderSources: () => pack(join(root, dirname(cPrograms.recorder.source)), '.'),
  }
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

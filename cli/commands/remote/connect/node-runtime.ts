// Provides the Node that an archive, a system package or `sites connect` brings to a machine with
// glibc 2.28: the running one if it fits, and otherwise a pinned release from nodejs.org.

import {
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { readBinary, readElf, type Elf } from '../../../../node/packing/elf.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { architectures, type Machine } from '../../../../node/system/c-programs.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { compareVersions } from '../../../../protocol/rules/jobs/platform/version-order.ts'
import { failure, messageOf } from '../../../base/failure.ts'

export interface NodeRelease {
  readonly version: string
  /** The SHA-256 of each `.tar.gz`, from the release's SHASUMS256.txt. */
  readonly digests: Readonly<Record<Machine, string>>
}

export const pinnedNode: NodeRelease = {
  version: 'v26.15.1',
  digests: {
    x86_64: '1866b4e5a0116e006cdffd40c32980429760613406df18fa5e8900efd0a662cd',
    aarch64: '445cbe20f8dd106dabd470c81bcb0f7758684dac81dc2b68dffcb8af6de927b5',
  },
}

/** Relative to an installation. It has `bin/node`, `LICENSE`, and perhaps `lib/libatomic.so.1`. */
export const runtimeDirectory = 'node_modules/.runtime'
export const glibcMin = '2.28'

const atomic = 'libatomic.so.1'
const searchPath = '$ORIGIN/../lib'
const systemLibraries = /^(ld-linux-[\w-]+|lib(atomic|c|dl|gcc_s|m|pthread|rt|stdc\+\+))\.so\.\d$/
/** The packages declare this version of libstdc++. */
const libstdcxxMax = '3.4.21'
const timeoutMs = 15 * 60_000

const atomicNotice = `libatomic.so.1 is part of GCC (https://gcc.gnu.org/), and comes from the system that built this
installation. Its license is the GNU General Public License 3 with the GCC Runtime Library Exception.
`

/** Returns the version that `writeNode` provides, such as `v26.15.1`. */
export function nodeVersionFor(machine: Machine): string {
  return isPortable(process.execPath, machine) ? process.version : pinnedNode.version
}

/** Makes the launcher of the installation `top` use the Node in `runtimeDirectory`. */
export function linkNode(top: string): void {
  mkdirSync(join(top, 'node_modules/.bin'), { recursive: true })
  symlinkSync('../.runtime/bin/node', join(top, 'node_modules/.bin/node'))
}

/** Writes the contents of `runtimeDirectory`. @throws `no_node` */
export async function writeNode(
  directory: string,
  machine: Machine,
  signal?: AbortSignal,
): Promise<void> {
  const { program, license } = isPortable(process.execPath, machine)
    ? runningNode()
    : await downloadNode(machine, { signal })
  const library = atomicFor(machine)
  mkdirSync(join(directory, 'bin'), { recursive: true })
  if (library !== undefined && addSearchPath(program)) {
    mkdirSync(join(directory, 'lib'))
    writeFileSync(join(directory, 'lib', atomic), readFileSync(library))
    writeFileSync(join(directory, 'lib/NOTICE'), atomicNotice)
  }
  writeFileSync(join(directory, 'bin/node'), program, { mode: 0o755 })
  writeFileSync(join(directory, 'LICENSE'), license)
}

/** The Node of a distribution, of conda or of Nix needs libraries that another machine lacks. */
export function isPortable(path: string, machine: Machine): boolean {
  const elf = readElf(path)
  if (!fits(elf, machine) || !/^\/lib(64)?\/ld-linux/.test(elf.loader ?? '')) return false
  // The names of the symbol versions are near the start of the file.
  const start = readBinary(path, (read) => read({ offset: 0, length: 2 ** 24 }).toString('latin1'))
  return (start ?? '')
    .matchAll(/\0GLIBCXX_([\d.]+)(?=\0)/g)
    .every(([, version]) => compareVersions(version!, libstdcxxMax) <= 0)
}

function fits(elf: Elf | undefined, machine: Machine): elf is Elf {
  return (
    elf?.arch === machine &&
    compareVersions(elf.libc ?? '0', glibcMin) <= 0 &&
    elf.needed.every((name) => systemLibraries.test(name))
  )
}

interface NodeFiles {
  readonly program: Buffer
  readonly license: string
}

function runningNode(): NodeFiles {
  const prefix = dirname(dirname(process.execPath))
  const license = ['LICENSE', 'share/doc/node/LICENSE', 'share/doc/nodejs/LICENSE']
    .map((path) => join(prefix, path))
    .filter((path) => existsSync(path))
    .map((path) => readFileSync(path, 'utf8'))
    .find((text) => text.startsWith('Node.js'))
  const address = `https://github.com/nodejs/node/blob/${process.version}/LICENSE`
  return {
    program: readFileSync(process.execPath),
    license: license ?? `The license of Node.js is at ${address}\n`,
  }
}

interface Download {
  readonly signal?: AbortSignal | undefined
  readonly release?: NodeRelease
  readonly mirror?: string
}

/** Uses the proxy and the mirror of the environment. @throws `no_node` */
export async function downloadNode(
  machine: Machine,
  {
    signal,
    release = pinnedNode,
    mirror = process.env['NODEJS_ORG_MIRROR'] || 'https://nodejs.org/dist',
  }: Download,
): Promise<NodeFiles> {
  const name = `node-${release.version}-linux-${architectures[machine].node}`
  const url = `${mirror.replace(/\/$/, '')}/${release.version}/${name}.tar.gz`
  try {
    using _ = { [Symbol.dispose]: process.getBuiltinModule('node:http').setGlobalProxyFromEnv() }
    const deadline = AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])])
    const response = await fetch(url, { signal: deadline })
    if (!response.ok) throw new Error(`HTTP status ${response.status}`)
    const archive = Buffer.from(await response.arrayBuffer())
    const [found, wanted] = [sha256Hex(archive), release.digests[machine]]
    if (found !== wanted) throw new Error(`expected the SHA-256 ${wanted}, but got ${found}`)
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'gridnode-node-'))
    const file = join(scratch.path, 'node.tar.gz')
    writeFileSync(file, archive)
    const [program, license] = [`${name}/bin/node`, `${name}/LICENSE`]
    const tar = ['tar', '-xzf', file, '-C', scratch.path, program, license]
    const { code, stderr } = await run(tar, { timeoutMs })
    if (code !== 0) throw new Error(stderr.trim())
    return {
      program: readFileSync(join(scratch.path, program)),
      license: readFileSync(join(scratch.path, license), 'utf8'),
    }
  } catch (error) {
    // `fetch` states the reason only in the cause.
    const why = messageOf((error as Error).cause ?? error)
    throw failure(
      'no_node',
      `cannot download Node.js from ${url}: ${why}. Set HTTPS_PROXY or NODEJS_ORG_MIRROR, or run ` +
        `gridnode with a Node.js from nodejs.org on Linux ${machine}`,
    )
  }
}

/** Node needs this library, which RHEL 8 installs only on request. A cross compiler has it too. */
function atomicFor(machine: Machine): string | undefined {
  const own = join(process.execPath, '../../lib')
  const triple = `${machine}-linux-gnu`
  return [own, `/usr/lib/${triple}`, '/usr/lib64', '/usr/lib', `/usr/${triple}/lib`]
    .map((directory) => join(directory, atomic))
    .find((path) => fits(readElf(path), machine))
}

/**
 * Makes a 64-bit program find libraries in `../lib`, and returns whether that was possible. Jobs
 * would inherit LD_LIBRARY_PATH, and child processes with another environment would lack it.
 *
 * Nothing in the file moves. The entry DT_DEBUG, which only debuggers read, becomes DT_RUNPATH. Its
 * string replaces the name of the profiler's weak symbol, which has the same length.
 */
function addSearchPath(program: Buffer): boolean {
  const word = (at: number): number => Number(program.readBigUInt64LE(at))
  const [load, dynamic] = [1, 2]
  const tags = { strings: 5, stringBytes: 10, debug: 21, runpath: 29 }
  const segments = Array.from({ length: program.readUInt16LE(56) }, (_, index) => {
    const at = word(32) + 56 * index
    const type = program.readUInt32LE(at)
    return { type, offset: word(at + 8), address: word(at + 16), size: word(at + 32) }
  })
  const table = segments.find(({ type }) => type === dynamic)
  const entries = new Map<number, number>()
  for (let at = table?.offset ?? 0; table && word(at) !== 0; at += 16) entries.set(word(at), at)
  const [debug, strings, stringBytes] = [tags.debug, tags.strings, tags.stringBytes].map((tag) =>
    entries.get(tag),
  )
  if (!strings || !stringBytes) return false
  const address = word(strings + 8)
  const segment = segments.findLast((one) => one.type === load && one.address <= address)!
  const start = address - segment.address + segment.offset
  const names = program.subarray(start, start + word(stringBytes + 8))
  if (entries.has(tags.runpath)) return names.includes(`\0${searchPath}\0`)
  const index = names.indexOf('\0__gmon_start__\0')
  if (!debug || index < 0) return false
  program.write(searchPath, start + index + 1)
  program.writeBigUInt64LE(BigInt(tags.runpath), debug)
  program.writeBigUInt64LE(BigInt(index + 1), debug + 8)
  return true
}

// Names, builds and finds the programs in C that gridnode carries for Linux on each architecture.
//
// An installation has them as `lib/NAME-MACHINE`, where MACHINE is the output of `uname -m`. A
// checkout compiles them into `.cache/`. So does an installation that was built without the
// recorder, whose sources it has. The other two programs only make gridnode faster or more exact.

import {
  accessSync,
  constants,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
} from 'node:fs'
import { machine as ownMachine, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { compile, libraryFlags, localCompiler, type Compiler } from './compile-library.ts'
import { codeOf, Failure, messageOf } from './failure.ts'

export type ProgramName = keyof typeof cPrograms
/** `detail` states the cause and where to get the program. */
export type Provided<T> = Outcome<T, { readonly detail: string }>

/** The names that Node and Debian use, by the name that `uname -m` prints. */
export const architectures = {
  x86_64: { node: 'x64', debian: 'amd64' },
  aarch64: { node: 'arm64', debian: 'arm64' },
} as const
export type Machine = keyof typeof architectures
export const machines = Object.keys(architectures) as Machine[]

/** Such a program needs no C library, so it runs on every distribution. */
const staticFlags = [
  ...'-std=gnu11 -Os -s -static -nostdlib -ffreestanding -fno-pie -no-pie'.split(' '),
  ...'-fno-stack-protector -fno-strict-aliasing -fno-asynchronous-unwind-tables -lgcc'.split(' '),
]

export const cPrograms = {
  recorder: {
    title: 'the recorder',
    source: 'node/host/lookups/recorder/main.c',
    headers: ['node/host/lookups/recorder/*.h'],
    flags: staticFlags,
  },
  addon: {
    title: 'the native addon',
    source: 'node/system/addon.c',
    headers: [],
    flags: [...libraryFlags, '-s', '-Wl,-z,now'],
  },
  client: {
    title: 'the command client',
    source: 'cli/compat/server/client/main.c',
    headers: ['cli/compat/server/client/*.h', 'node/host/lookups/recorder/system.h'],
    flags: staticFlags,
  },
}
export const programNames = Object.keys(cPrograms) as ProgramName[]
export const packageAdvice = "install gridnode from a package file of 'npm pack', which includes it"

export const installationRoot = fileURLToPath(new URL('../../', import.meta.url))
const cache = join(installationRoot, '.cache')

/** Relative to an installation. The wrappers of the batch commands contain it, so it must not change. */
export function installedPath(name: ProgramName, machine: string): string {
  return `lib/${name}-${machine}`
}

export function isCheckout(): boolean {
  return existsSync(join(installationRoot, 'cli/setup'))
}

/** Returns the machine type of a name such as `arm64`, or undefined. */
export function machineOf(name: string): Machine | undefined {
  return machines.find((one) => name === one || name === architectures[one].node)
}

export function compilerFor(machine: string): Compiler {
  if (process.platform === 'linux' && machine === ownMachine()) return localCompiler
  const { debian } = architectures[machine as Machine]
  return {
    command: `${machine}-linux-gnu-gcc`,
    packages: `Debian: gcc-${machine.replace('_', '-')}-linux-gnu and libc6-dev-${debian}-cross`,
  }
}

/** Returns the path of a program for this machine. The path ends with the machine type. */
export function programFile(name: ProgramName): Provided<string> {
  if (process.platform !== 'linux')
    return refuse({ detail: `${cPrograms[name].title} needs Linux` })
  return attempt(() => provide(name, ownMachine(), cache))
}

/** Unlike `programFile`, this can also compile in an installation that is read-only. */
export function programBytes(name: ProgramName, machine = ownMachine()): Provided<Buffer> {
  return attempt(() => {
    try {
      return readFileSync(provide(name, machine, cache))
    } catch (error) {
      if (codeOf(error) === 'not_included') throw error
      using scratch = mkdtempDisposableSync(join(tmpdir(), 'gridnode-cc-'))
      return readFileSync(provide(name, machine, scratch.path))
    }
  })
}

function attempt<T>(work: () => T): Provided<T> {
  try {
    return ok(work())
  } catch (error) {
    return refuse({ detail: messageOf(error) })
  }
}

function provide(name: ProgramName, machine: string, directory: string): string {
  const { title, headers, flags, ...program } = cPrograms[name]
  const installed = join(installationRoot, installedPath(name, machine))
  // The lib/ of a checkout may be older than its sources.
  if (!isCheckout() && existsSync(installed)) return installed
  const [source, neededBy] = [join(installationRoot, program.source), `${title} for ${machine}`]
  const lacks = `this installation was built without ${neededBy}`
  if (!existsSync(source)) throw new Failure('not_included', `${lacks}; ${packageAdvice}`)
  const texts = globSync([program.source, ...headers], { cwd: installationRoot })
    .toSorted()
    .map((path) => readFileSync(join(installationRoot, path), 'utf8'))
  const version = sha256Hex([...flags, ...texts].join()).slice(0, 12)
  const target = join(directory, `${version}-${name}-${machine}`)
  if (existsSync(target)) return target
  mkdirSync(directory, { recursive: true })
  accessSync(directory, constants.W_OK)
  try {
    compile(compilerFor(machine), {
      source,
      target,
      flags,
      neededBy: isCheckout() ? neededBy : 'it',
    })
  } catch (error) {
    if (isCheckout()) throw new Failure('no_compiler', `${messageOf(error)}. Install one`)
    throw new Failure(
      'no_compiler',
      `${lacks}; ${messageOf(error)}. Install one, or ${packageAdvice}`,
    )
  }
  return target
}

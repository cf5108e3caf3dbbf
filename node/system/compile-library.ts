// Builds a shared library with the local C compiler, so that it matches the local C library, or
// a static program that needs none.

import { spawnSync } from 'node:child_process'
import { renameSync, rmSync } from 'node:fs'
import { basename } from 'node:path'
import { toHex } from '../../protocol/base/crypto.ts'
import { entropy } from './entropy.ts'
import { Failure } from './failure.ts'

interface Library {
  readonly source: string
  /** Replaced atomically. */
  readonly target: string
  readonly flags: readonly string[]
  /** The option or command that needs the library, for the error message. */
  readonly neededBy: string
  readonly env?: Readonly<Record<string, string>>
}

const compileMsMax = 300_000
/** For a static program. */
export const compilerFlags = [
  ...'-std=gnu11 -Os -s -static -nostdlib -ffreestanding -fno-pie -no-pie'.split(' '),
  ...'-fno-stack-protector -fno-strict-aliasing -fno-asynchronous-unwind-tables'.split(' '),
]

export function compileLibrary(library: Library): void {
  compile(['-shared', '-fPIC', '-O2'], library)
}

export function compileProgram(program: Omit<Library, 'flags'>): void {
  compile(compilerFlags, { ...program, flags: ['-lgcc'] })
}

function compile(kind: readonly string[], { source, target, flags, neededBy, env }: Library): void {
  const part = `${target}.${toHex(entropy.randomBytes(8))}`
  const args = [...kind, '-o', part, source, ...flags]
  const { pid, stderr, status } = spawnSync('cc', args, {
    encoding: 'utf8',
    env,
    timeout: compileMsMax,
  })
  if (!pid) throw new Failure('no_compiler', `${neededBy} requires a C compiler (cc) on the PATH`)
  if (status !== 0) {
    rmSync(part, { force: true })
    throw new Failure('no_compiler', `cannot build ${basename(target)} with cc: ${stderr.trim()}`)
  }
  renameSync(part, target)
}

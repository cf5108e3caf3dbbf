// Runs a C compiler. The overflow hook and libdrmaa are compiled where they run, because they must
// match that machine's C library or Slurm. c-programs.ts has the programs that a package carries.

import { spawnSync } from 'node:child_process'
import { mkdtempDisposableSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { toHex } from '../../protocol/base/crypto.ts'
import { entropy } from './entropy.ts'
import { codeOf, Failure } from './failure.ts'

export interface Compiler {
  readonly command: string
  /** The packages that provide it, for error messages. */
  readonly packages: string
}

interface Compilation {
  readonly source: string
  /** Replaced atomically. */
  readonly target: string
  /** These follow the source, so they may name libraries. */
  readonly flags: readonly string[]
  /** What needs the result, for the error message. */
  readonly neededBy: string
  readonly env?: Readonly<Record<string, string>>
}

export const localCompiler: Compiler = {
  command: 'cc',
  packages: 'Debian: gcc and libc6-dev; RHEL: gcc',
}
export const libraryFlags = ['-shared', '-fPIC', '-O2']
const compileMsMax = 300_000

export function compileLibrary(library: Compilation): void {
  compile(localCompiler, { ...library, flags: [...libraryFlags, ...library.flags] })
}

/** Lets a command fail before it changes anything, also if only the C library's headers are missing. */
export function requireCompiler(user: Pick<Compilation, 'neededBy' | 'env'>): void {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'gridnode-cc-'))
  const source = join(scratch.path, 'test.c')
  writeFileSync(source, '#include <errno.h>\n#include <stdio.h>\n')
  compileLibrary({ ...user, source, target: join(scratch.path, 'test.so'), flags: [] })
}

/** @throws `no_compiler` */
export function compile({ command, packages }: Compiler, compilation: Compilation): void {
  const { source, target, flags, neededBy, env } = compilation
  const part = `${target}.${toHex(entropy.randomBytes(8))}`
  const { error, stderr, status } = spawnSync(command, ['-o', part, source, ...flags], {
    encoding: 'utf8',
    env,
    timeout: compileMsMax,
  })
  if (status === 0) return renameSync(part, target)
  rmSync(part, { force: true })
  const output = error?.message ?? stderr.trim().slice(0, 500)
  const fault =
    codeOf(error) === 'ENOENT'
      ? 'is not in the PATH'
      : `cannot compile ${basename(source)}: ${output}`
  throw new Failure(
    'no_compiler',
    `${neededBy} needs a C compiler (${packages}), but ${command} ${fault}`,
  )
}

// Collects the programs in C that a build or a cluster receives, and names those that are missing.

import { chmodSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  installedPath,
  programBytes,
  programNames,
  type ProgramName,
} from '../../node/system/c-programs.ts'
import { failure } from './failure.ts'

export interface CarriedPrograms {
  /** By their path in an installation. */
  readonly files: ReadonlyMap<string, Buffer>
  /** Each with its cause and where to get it. */
  readonly missing: readonly { readonly name: ProgramName; readonly detail: string }[]
}

/** @param machines as `uname -m` prints them */
export function collectPrograms(machines: readonly string[]): CarriedPrograms {
  const files = new Map<string, Buffer>()
  const missing = machines.flatMap((machine) =>
    programNames.flatMap((name) => {
      const found = programBytes(name, machine)
      if (found.ok) files.set(installedPath(name, machine), found.value)
      return found.ok ? [] : [{ name, detail: found.refusal.detail }]
    }),
  )
  return { files, missing }
}

/** For the files of a release, which must be complete. @throws `no_compiler` */
export function requirePrograms(machines: readonly string[]): CarriedPrograms {
  const programs = collectPrograms(machines)
  if (programs.missing.length === 0) return programs
  throw failure('no_compiler', programs.missing.map(({ detail }) => detail).join('\n'))
}

/** @param top the root of an installation, which has `lib/` */
export function writePrograms({ files }: CarriedPrograms, top: string): void {
  for (const [path, bytes] of files) {
    writeFileSync(join(top, path), bytes)
    chmodSync(join(top, path), 0o755)
  }
}

// Gives the scan of a job script access to the files of the submitting machine.

import { opendirSync } from 'node:fs'
import { readConstants } from '../../node/packing/elf-constants.ts'
import { readUntimed } from '../../node/packing/untimed-reads.ts'
import type { FileAccess } from '../../protocol/scripts/shell/scan-result.ts'
import { attempt, statusOf } from './local-paths.ts'
import { realPathOf } from './software/file-lookup.ts'

export function localFiles(mayFollow: (path: string) => boolean): FileAccess {
  return {
    uid: process.getuid?.(),
    mayFollow,
    statusOf,
    realPathOf,
    namesIn,
    constantsOf: (path) => readConstants(path)?.get('.rodata'),
    textOf: (path) => attempt(() => readUntimed(path).toString()),
  }
}

/** `readdirSync` would read a directory of any size. */
function* namesIn(directory: string): Iterable<string> {
  const handle = attempt(() => opendirSync(directory, { bufferSize: 512 }))
  try {
    for (let entry; (entry = attempt(() => handle?.readSync()));) yield entry.name
  } finally {
    attempt(() => handle?.closeSync())
  }
}

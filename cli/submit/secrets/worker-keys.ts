// Finds the keys that Parsl creates for each run, with which its workers connect to the user's
// program. They are sent with those workers, and with no other job.

import { lstatSync } from 'node:fs'
import { basename, isAbsolute, join } from 'node:path'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import { attempt } from '../local-paths.ts'

/** A worker reads the server's public key from the server's secret file. */
const keyNames = ['client.key_secret', 'server.key_secret']

/** Omits symbolic links, which could lead to any other credential. */
export function workerKeys({ commands }: Scan): string[] {
  return commands.flatMap(({ words: [program = '', ...args] }) => {
    if (basename(program) !== 'process_worker_pool.py') return []
    const directory = args.find((_, at) => args[at - 1] === '--cert_dir')
    if (directory === undefined || !isAbsolute(directory)) return []
    return keyNames
      .map((name) => join(directory, name))
      .filter((path) => attempt(() => lstatSync(path).isFile()))
  })
}

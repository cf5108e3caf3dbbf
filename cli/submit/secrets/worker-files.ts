// Finds the private files that a workflow manager creates for the workers of one run, and names in
// their command. They are sent with those workers, and with no other job.

import { lstatSync } from 'node:fs'
import { basename, isAbsolute, join } from 'node:path'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import { attempt } from '../local-paths.ts'

/** A worker reads the server's public key from the server's secret file. */
const keyNames = ['client.key_secret', 'server.key_secret']

/** The leader of Toil stores all its variables in this file, and each worker sets them. */
export const toilVariables = '/files/shared/environment.pickle'

/** @param inheritsEnvironment the job gets the variables that it uses, so it needs none from a file */
export function workerFiles({ commands }: Scan, inheritsEnvironment = false): string[] {
  return commands.flatMap(({ words: [program = '', ...args] }) => {
    if (basename(program) === 'process_worker_pool.py') return parslKeys(args)
    return basename(program) === '_toil_worker' && inheritsEnvironment ? toilStore(args) : []
  })
}

/** Returns the pickle of an empty dictionary, with the length of the original. */
export function withoutVariables({ length }: Buffer): Buffer {
  return Buffer.from('}.'.padEnd(length))
}

function parslKeys(args: readonly string[]): string[] {
  const directory = args.find((_, at) => args[at - 1] === '--cert_dir') ?? ''
  return keyNames.map((name) => join(directory, name)).filter(isPlainFile)
}

/** Toil creates the directories of its job store with mkdtemp, which makes them private. */
function toilStore([, locator = '']: readonly string[]): string[] {
  const directory = locator.replace(/^file:/, '')
  return isPlainFile(directory + toilVariables) ? [directory, directory + toilVariables] : []
}

/** A symbolic link could lead to any other credential. */
function isPlainFile(path: string): boolean {
  return isAbsolute(path) && attempt(() => lstatSync(path).isFile()) === true
}

// Reads the files and runs the programs that provide a user's logins. Only the command line does
// this, with the user's own environment.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { clip } from '../../../protocol/base/clip.ts'
import { codeOf } from '../../system/failure.ts'
import { DataError } from '../interface.ts'
import type { Environment } from '../proxy.ts'

interface ProgramResult {
  /** May contain secrets. */
  readonly stdout: string
  /** Completes a sentence that starts with the program's name. Absent after a success. */
  readonly problem?: string
}

/** Leaves time to enter a passphrase. */
const timeoutMs = 120_000

/** Returns '' if the file does not exist. @throws DataError */
export function readLoginFile(path: string): string {
  try {
    const bytes = readFileSync(path)
    // PowerShell writes UTF-16. The decoder removes a byte order mark.
    return new TextDecoder(bytes[0] === 0xff ? 'utf-16le' : 'utf-8').decode(bytes)
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes(codeOf(error))) return ''
    throw new DataError('denied', `cannot read ${path}: ${codeOf(error)}`)
  }
}

/** Runs without a shell, and in this session, so that the program can prompt on the terminal. */
export function runLoginProgram(
  [program = '', ...args]: readonly string[],
  env: Environment,
  input = '',
): Promise<ProgramResult> {
  return new Promise((resolve) => {
    const options = { env, timeout: timeoutMs, killSignal: 'SIGKILL' } as const
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (!error) return resolve({ stdout })
      const reason = clip(stderr.trim().split('\n').at(-1)!, 300).replace(/\.$/, '')
      const problem =
        error.code === 'ENOENT'
          ? 'was not found'
          : error.killed
            ? `did not finish within ${timeoutMs / 1000} s`
            : `failed (${reason || `status ${error.code ?? error.signal}`})`
      resolve({ stdout, problem })
    })
    child.stdin?.on('error', () => undefined).end(input)
  })
}

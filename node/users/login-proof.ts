// Proves whose a user key is by the login of this machine [NAME-2]: the user writes a file, and the
// system says whose the file is. On systems with network accounts this needs no password and no
// key of ours.
//
// Invariant: a file counts only if nobody but its owner could have written what it says.

import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  lstatSync,
  openSync,
  readdirSync,
  readSync,
  rmdirSync,
  rmSync,
  unlinkSync,
} from 'node:fs'
import { join } from 'node:path'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { run } from '../scheduler/processes/exec.ts'
import { codeOf, messageOf } from '../system/failure.ts'

const bytesMax = 4_096
const timeoutMs = 10_000

export interface Login {
  readonly user: string
  readonly account: number
  readonly text: string
}

/** Reads the file at `path` and deletes it. */
export async function loginBehind(path: string): Promise<Outcome<Login, string>> {
  const read = readProof(path)
  try {
    rmSync(path, { force: true })
  } catch {
    // A folder proves nothing, and stays its owner's.
  }
  if (!read.ok) return read
  const { account, text } = read.value
  const passwd = await run(['getent', 'passwd', String(account)], { timeoutMs })
  const user = passwd.stdout.split(':')[0] ?? ''
  // 65534 stands for owners that the system does not show.
  if (passwd.code !== 0 || user === '' || account === 65_534) {
    return refuse(
      `the file belongs to account ${account}, which has no name here: this disk hides ` +
        'owners. Use an SSH key (gridnode account claim @SITE --ssh FILE), or ask the ' +
        'administrator for gridnode people bind',
    )
  }
  return ok({ user, account, text })
}

/** The uid of a login; undefined if there is none. */
export async function accountNamed(login: string): Promise<number | undefined> {
  const passwd = await run(['getent', 'passwd', '--', login], { timeoutMs })
  const uid = passwd.stdout.split(':')[2]
  return passwd.code === 0 && uid !== undefined ? Number(uid) : undefined
}

/**
 * Removes all entries of `directory` except pending proofs. It never descends into a directory,
 * whose owner could redirect the removal by a link.
 *
 * @returns the names of some entries that remain
 */
export function removeStrayFiles(
  directory: string,
  isPending: (name: string) => boolean,
): string[] {
  const names = existsSync(directory) ? readdirSync(directory) : []
  return names
    .filter((name) => {
      const path = join(directory, name)
      try {
        const found = lstatSync(path)
        if (isPending(name) && (found.isDirectory() || found.size <= bytesMax)) return false
        if (found.isDirectory()) rmdirSync(path)
        else unlinkSync(path)
        return false
      } catch (error) {
        return codeOf(error) !== 'ENOENT'
      }
    })
    .slice(0, 10)
}

function readProof(path: string): Outcome<{ account: number; text: string }, string> {
  let file: number
  try {
    // A link is not followed, and a pipe is not waited for.
    file = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  } catch (error) {
    const isLink = codeOf(error) === 'ELOOP'
    return refuse(isLink ? `${path}: expected a plain file, got a link` : messageOf(error))
  }
  try {
    const found = fstatSync(file)
    const { nlink, uid, mode, size } = found
    // Whoever else may write to it could have linked or moved it here.
    const wrong = !found.isFile()
      ? 'something else'
      : nlink > 1
        ? 'one with another name beside this'
        : (mode & 0o022) !== 0
          ? `mode ${(mode & 0o777).toString(8)}`
          : size > bytesMax
            ? `${size} bytes`
            : undefined
    if (wrong !== undefined) {
      return refuse(
        `${path}: expected a plain file of at most ${bytesMax} bytes that only its ` +
          `owner can write to, got ${wrong}`,
      )
    }
    const bytes = Buffer.alloc(bytesMax)
    return ok({ account: uid, text: bytes.toString('utf8', 0, readSync(file, bytes)) })
  } finally {
    closeSync(file)
  }
}

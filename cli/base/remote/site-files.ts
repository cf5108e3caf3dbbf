// Reads the description of a remote site from remote.toml or from a token. No error quotes a token.

import { join, resolve } from 'node:path'
import { readAtMost } from '../../../node/system/bounded-read.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import {
  parseRemoteSite,
  remoteSiteBytesMax,
  type RemoteSite,
} from '../../../protocol/rules/jobs/users/remote-site.ts'
import { failure } from '../failure.ts'
import type { Terminal } from '../terminal.ts'

export function loginKeyPath(directory: string): string {
  return join(directory, 'user.key')
}

export function readRemoteSite(path: string): RemoteSite {
  const read = parseRemoteSite(readText(path, { shown: path, code: 'bad_site' }))
  if (read.ok) return read.value
  throw failure('bad_site', `${path}: ${read.refusal}`)
}

/** Decodes $GRIDNODE_TOKEN, or else the file that $GRIDNODE_TOKEN_FILE names. */
export async function tokenSite({ env, cwd }: Terminal): Promise<{
  readonly remote: RemoteSite
  /** Distinguishes the tokens of a site, and is not secret. */
  readonly id: string
  readonly credentials: { readonly user: string; readonly key: Uint8Array }
}> {
  const { decodeToken, tokenPrefix } = await import('../../../protocol/rules/jobs/users/token.ts')
  const { GRIDNODE_TOKEN: given, GRIDNODE_TOKEN_FILE: file = '' } = env
  if (!given && file.startsWith(tokenPrefix)) {
    throw failure('bad_token', 'GRIDNODE_TOKEN_FILE must name a file; set GRIDNODE_TOKEN instead')
  }
  const shown = given ? 'GRIDNODE_TOKEN' : `GRIDNODE_TOKEN_FILE (${file})`
  const token = decodeToken(
    (given || readText(resolve(cwd, file), { shown, code: 'bad_token' })).trim(),
  )
  if (!token.ok) throw failure('bad_token', `${shown}: ${token.refusal}`)
  const { seed, ...remote } = token.value
  return { remote, id: sha256Hex(seed).slice(0, 8), credentials: { user: remote.user, key: seed } }
}

function readText(path: string, { shown, code }: { shown: string; code: string }): string {
  let read
  try {
    read = readAtMost(path, remoteSiteBytesMax)
  } catch (error) {
    throw failure(code, `cannot read ${shown}: ${(error as NodeJS.ErrnoException).code}`)
  }
  if ('tooLarge' in read) throw failure(code, `${shown} exceeds ${remoteSiteBytesMax} bytes`)
  return read.bytes.toString()
}

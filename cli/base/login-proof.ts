// Proves to a site with a shared socket that the user key belongs to this process's login, by
// writing a signed note to a file that this account owns.

import { chmodSync, rmSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { NonceResponse } from '../../protocol/api/users.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { signUser } from '../../protocol/rules/jobs/users/user-note.ts'
import type { Client } from './client.ts'
import { failure } from './failure.ts'
import type { Terminal } from './terminal.ts'
import { openUser, userName } from './user-key.ts'

/** Proves the login on the daemon's machine [NAME-2]. */
export async function proveLogin(client: Client, terminal: Terminal): Promise<void> {
  const challenge = await client.call('POST /v1/people/nonce', { body: {} })
  await withProof(challenge, terminal, () =>
    client.call('POST /v1/people', { body: { nonce: challenge.nonce } }),
  )
}

/** Proves the login on a login node, in the site's shared directory [LOGIN-2]. */
export async function proveSharedLogin(
  client: Client,
  terminal: Terminal,
  { site, directory }: Pick<NonceResponse, 'site' | 'directory'>,
): Promise<void> {
  const { name: user, signer } = openUser(terminal)
  const claim = { user, key: toHex(signer.key.publicKey) }
  const { nonce } = await client.call('POST /v1/gateway/challenge', { body: claim })
  await withProof({ site, directory, nonce }, terminal, () =>
    client.call('POST /v1/gateway/proof', { body: { ...claim, nonce } }),
  )
}

/** Signs the note that asks a site to register the user's key. */
export function signOwnKey(
  terminal: Terminal,
  { site, nonce }: Pick<NonceResponse, 'site' | 'nonce'>,
): string {
  const { name: user, signer } = openUser(terminal)
  const key = toHex(signer.key.publicKey)
  const [at, about] = [terminal.nowEpochMs(), hostname().slice(0, 100)]
  return signUser({ user, key, site: site as SiteName, nonce, at, about }, signer)
}

async function withProof(
  { site, nonce, directory }: Pick<NonceResponse, 'site' | 'nonce' | 'directory'>,
  terminal: Terminal,
  submit: () => Promise<unknown>,
): Promise<void> {
  if (!/^[\w-]+$/.test(nonce)) throw failure('malformed', `${site} sent an invalid nonce`)
  const path = join(directory, nonce)
  const note = signOwnKey(terminal, { site, nonce })
  try {
    writeFileSync(path, note, { flag: 'wx', mode: 0o644 })
    // Overrides the umask.
    chmodSync(path, 0o644)
    await submit()
  } finally {
    rmSync(path, { force: true })
  }
  await terminal.err.write(`your key is now registered at ${site} for user ${userName(terminal)}\n`)
}

// Proves to a site with a shared socket that the user key belongs to this process's login, by
// writing a signed note to a file that this account owns.

import { chmodSync, rmSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { NonceResponse } from '../../node/http/api/users.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { signUser } from '../../protocol/rules/jobs/users/user-note.ts'
import type { Client } from './client.ts'
import type { Terminal } from './terminal.ts'
import { openUser } from './user-key.ts'

export async function proveLogin(client: Client, terminal: Terminal): Promise<void> {
  const { name: user, signer } = openUser(terminal)
  const { site, nonce, directory } = await client.post<NonceResponse>('/v1/people/nonce', {})
  const path = join(directory, nonce)
  const note = signUser(
    {
      user,
      key: toHex(signer.key.publicKey),
      site: site as SiteName,
      nonce,
      at: terminal.nowEpochMs(),
      about: hostname().slice(0, 100),
    },
    signer,
  )
  try {
    writeFileSync(path, note, { flag: 'wx', mode: 0o644 })
    // Overrides the umask.
    chmodSync(path, 0o644)
    await client.post('/v1/people', { nonce })
  } finally {
    rmSync(path, { force: true })
  }
  await terminal.err.write(`your key is now registered at ${site} for user ${user}\n`)
}

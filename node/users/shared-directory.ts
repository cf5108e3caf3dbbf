// Maintains `api.shared`, the directory through which commands on login nodes find the site and
// prove their account [LOGIN-2]. The proof is that of [NAME-2], a file whose owner the operating
// system reports.
//
// Invariants: a nonce is a keyed hash of its time, user and key, so unauthenticated clients fill no
// table. The directory is used only while no other account can replace its entries.

import { chmodSync, lstatSync, mkdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { ProofResponse } from '../../protocol/api/gateway.ts'
import { sameBytes, sha256, toHex } from '../../protocol/base/crypto.ts'
import { ok } from '../../protocol/base/outcome.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { refused, type Reply } from '../http/refusal.ts'
import { get } from '../loop/tables.ts'
import { clock, type Timer } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import type { GatewayInfo } from './gateway-info.ts'
import { provenUser } from './login-names.ts'
import { removeStrayFiles } from './login-proof.ts'
import type { RemoteLogins } from './remote-logins.ts'
import { updateSiteFile } from './site-file.ts'

interface SharedDirectoryParts {
  readonly path: string
  readonly tables: Tables
  readonly logins: Pick<RemoteLogins, 'add'>
  readonly logger: Logger
  readonly gateway: GatewayInfo
}

interface Claim {
  readonly user: string
  readonly key: string
}

export interface SharedDirectory {
  /** Returns the name of the file with which the user proves the key. */
  challenge(claim: Claim): string
  prove(claim: Claim & { readonly nonce: string }): Reply<ProofResponse>
  /** Updates the directory now and then once a minute. A failure is logged. */
  maintain(): Timer
}

const nonceSeconds = 300
const maintenanceMs = 60_000
const timeDigits = 8

export function openSharedDirectory(parts: SharedDirectoryParts): SharedDirectory {
  const { path, tables, logins, gateway, logger } = parts
  const proofs = join(path, 'people')
  const secret = entropy.randomBytes(32)
  let problem: string | undefined

  const nonceAt = (time: string, { user, key }: Claim): string =>
    time + toHex(sha256(secret, Buffer.from(`${time} ${user} ${key}`)).subarray(0, 12))
  const nowSeconds = (): number => Math.floor(clock.now() / 1_000)
  const isFresh = (nonce: string): boolean =>
    Math.abs(nowSeconds() - Number.parseInt(nonce.slice(0, timeDigits), 16)) <= nonceSeconds

  function update(): void {
    const before = problem
    try {
      prepare(path, proofs)
      updateSiteFile(path, gateway)
      removeStrayFiles(proofs, (name) => /^[0-9a-f]{32}$/.test(name) && isFresh(name))
      problem = undefined
    } catch (error) {
      problem = messageOf(error)
      if (problem !== before) logger.error('login nodes cannot use api.shared', { error: problem })
    }
  }

  return {
    challenge: (claim) => nonceAt(nowSeconds().toString(16).padStart(timeDigits, '0'), claim),
    async prove({ nonce, ...claim }) {
      const expected = nonceAt(nonce.slice(0, timeDigits), claim)
      if (!sameBytes(Buffer.from(nonce), Buffer.from(expected)) || !isFresh(nonce)) {
        return refused('no_proof', 'the nonce is unknown or has expired; request a new one')
      }
      if (problem !== undefined) {
        return refused('no_proof', "api.shared is not usable; see the daemon's log")
      }
      const { user, key } = claim
      const { site } = gateway.address()
      const proven = await provenUser(
        tables,
        join(proofs, nonce),
        (one) => one.user === user && one.key === key && one.site === site && one.nonce === nonce,
      )
      if (!proven.ok) return proven
      const { identity, proof } = proven.value
      const added = await logins.add({
        user,
        key,
        machine: identity.about,
        isAdmin: false,
        addedBy: undefined,
        ...proof,
      })
      return added.ok
        ? ok({ user, untilEpochMs: get(tables, 'keys', key)?.untilEpochMs ?? 0 })
        : added
    },
    maintain() {
      update()
      return clock.every(maintenanceMs, update)
    },
  }
}

/** The mode of an existing directory is kept, because it determines who may use the site. */
function prepare(path: string, proofs: string): void {
  if (mkdirSync(path, { recursive: true }) !== undefined) chmodSync(path, 0o755)
  const { mode, uid } = statSync(path)
  if ((mode & 0o022) !== 0 || uid !== process.getuid?.()) {
    throw new Error(`${path} must belong to the daemon's account, and only it may write there`)
  }
  mkdirSync(proofs, { recursive: true })
  const found = lstatSync(proofs)
  if (!found.isDirectory() || found.uid !== uid) {
    throw new Error(`${proofs} must be a directory that belongs to the daemon's account`)
  }
  // Users can create files in it, but cannot list it or remove those of others.
  if ((found.mode & 0o7777) !== 0o1733) chmodSync(proofs, 0o1733)
}

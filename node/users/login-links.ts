// Stores the login links that an administrator issues for a named user or auditor. They remain
// valid for days, and therefore across a restart.
//
// Invariants: only the hash of a code is stored. A link is deleted durably before it is honored, and
// is in no backup, so it is used at most once. A link never grants administrator access.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LinkRow } from '../../protocol/api/sign-on.ts'
import { sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Viewer } from '../http/caller.ts'
import { refused, type ApiRefusal } from '../http/refusal.ts'
import { clock as systemClock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { replaceFile } from '../system/files.ts'

const fileName = 'login-links.json'
const linksMax = 1_000

/** The login or browser that issued a link. The admin socket has none. */
export type Issuer = Pick<Viewer, 'user' | 'key'>

type StoredLink = LinkRow & { readonly hash: string; readonly issuer?: Issuer | undefined }

/**
 * By file: the links that were taken and can still be restored. A revocation must reach them too,
 * and it may use another instance.
 */
const restorable = new Map<string, readonly StoredLink[]>()

export interface LoginLinks {
  issue(
    link: Pick<LinkRow, 'user' | 'role' | 'issuedBy' | 'accessSeconds'>,
    validSeconds: number,
    issuer: Issuer | undefined,
  ): Outcome<LinkRow & { readonly code: string }, ApiRefusal>
  list(): readonly LinkRow[]
  /** Deletes the matching links and returns them. */
  revoke(matches: (link: LinkRow, issuer: Issuer | undefined) => boolean): readonly LinkRow[]
  /** Deletes the link with this code. `restore` undoes that, unless the link was revoked since. */
  take(code: string): { readonly link: LinkRow; restore(): void } | undefined
}

export function openLoginLinks(
  directory: string,
  clock: Pick<typeof systemClock, 'now'> = systemClock,
): LoginLinks {
  const path = join(directory, fileName)
  const read = (): StoredLink[] => {
    try {
      const stored = JSON.parse(readFileSync(path, 'utf8')) as StoredLink[]
      return stored.filter(({ untilEpochMs }) => untilEpochMs > clock.now())
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return []
      const fix = 'delete it to revoke all login links'
      throw new Error(`cannot read ${path}: ${messageOf(error)}; ${fix}`, { cause: error })
    }
  }
  const write = (links: readonly StoredLink[]): void =>
    replaceFile(path, JSON.stringify(links), 0o600)
  const remove = (matches: (link: StoredLink) => boolean): StoredLink[] => {
    const links = read()
    const found = links.filter(matches)
    if (found.length > 0) write(links.filter((link) => !matches(link)))
    return found
  }
  const taken = (): readonly StoredLink[] => restorable.get(path) ?? []
  return {
    issue(fields, validSeconds, issuer) {
      const links = read()
      if (links.length >= linksMax) {
        return refused('conflict', `${linksMax} login links are open; revoke some first`)
      }
      const code = toHex(entropy.randomBytes(16))
      const now = clock.now()
      const link = {
        id: toHex(entropy.randomBytes(4)),
        ...fields,
        createdEpochMs: now,
        untilEpochMs: now + validSeconds * 1_000,
      }
      write([...links, { ...link, hash: sha256Hex(code), issuer }])
      return ok({ ...link, code })
    },
    list: () => read().map(rowOf),
    revoke(matches) {
      const isRevoked = (link: StoredLink): boolean => matches(link, link.issuer)
      const kept = taken().filter((link) => !isRevoked(link))
      restorable.set(path, kept)
      return remove(isRevoked).map(rowOf)
    },
    take(code) {
      const wanted = sha256Hex(code)
      const [found] = remove(({ hash }) => hash === wanted)
      if (!found) return undefined
      restorable.set(path, [...taken(), found].slice(-linksMax))
      const restore = (): void => {
        if (taken().includes(found)) write([...read(), found])
      }
      return { link: rowOf(found), restore }
    },
  }
}

const rowOf = ({ hash: _, issuer: _issuer, ...link }: StoredLink): LinkRow => link

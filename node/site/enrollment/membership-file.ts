// Keeps a copy of a site's name and federation outside its database, so that a repeated `init` or
// `join` need not open the database, which a running daemon holds.
//
// Invariant: the file is written after the ledger is opened. If it is missing, the database decides.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import * as v from 'valibot'
import type { LedgerHead } from '../../../protocol/rules/ledger/tables.ts'
import { replaceFile } from '../../system/files.ts'

export type Membership = Pick<LedgerHead, 'site' | 'federation' | 'federationName' | 'founder'>

export const membershipName = 'membership.json'

const schema = v.object({
  site: v.string(),
  federation: v.string(),
  federationName: v.string(),
  founder: v.string(),
})

/** Returns undefined if the file is missing, unreadable or damaged. */
export function readMembershipFile(directory: string): Membership | undefined {
  try {
    const text = readFileSync(join(directory, membershipName), 'utf8')
    return v.parse(schema, JSON.parse(text)) as Membership
  } catch {
    return undefined
  }
}

export function recordMembership(directory: string, head: Membership): void {
  const membership = v.parse(schema, head)
  if (isDeepStrictEqual(readMembershipFile(directory), membership)) return
  replaceFile(join(directory, membershipName), `${JSON.stringify(membership)}\n`, 0o600)
}

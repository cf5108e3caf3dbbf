// Collects the proofs with which a browser verifies a ledger entry independently: its signer, its
// inclusion in this log, and its inclusion in the recipient's log.

import type { EntryProof, InclusionProof, NamedKey } from '../../../protocol/api/ledger.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { keysAt, logVerifier } from '../../../protocol/rules/ledger/keys.ts'
import {
  parseStatement,
  signerNameOf,
  type Statement,
} from '../../../protocol/rules/ledger/statement.ts'
import { entryKey, openHead, type LedgerHead } from '../../../protocol/rules/ledger/tables.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import type { Services } from '../services.ts'
import { receiptOf } from './ledger-maintenance.ts'
import { ownLogFile } from './site-log.ts'

export async function entryProof(
  node: Pick<Services, 'tables' | 'store' | 'self' | 'liveLog'>,
  index: number,
): Reply<EntryProof> {
  const { tables, store, liveLog } = node
  const note = await store.get('ledgerEntries', entryKey(index))
  const parsed = typeof note === 'string' ? parseStatement(note) : undefined
  if (!parsed?.ok) return refused('not_found', `ledger entry ${index} not found`)
  const head = openHead(viewOf(tables))
  const signer = signerOf(tables, parsed.value.statement)
  const own = logOf(tables, head, { site: head.site, epoch: head.epoch })
  if (!signer || !own)
    return refused('not_found', `the keys for entry ${index} are unknown at this site`)
  try {
    // Waits until the daemon has confirmed that its database is current.
    const shown = await ownLogFile(liveLog, 'checkpoint')
    const proof = shown && (await liveLog.receipt(index, Buffer.from(shown.bytes).toString()))
    if (proof === undefined)
      return refused('not_found', `no signed head includes entry ${index} yet`)
    const there = await receiptOf(node, String(index))
    const theirs = there.ok ? remoteInclusion(tables, head, there.value) : undefined
    return ok({
      note: note as string,
      signer,
      here: { site: head.site, index, proof, log: own },
      ...(theirs && { there: theirs }),
    })
  } catch (error) {
    return refused(codeOf(error) === 'EARLY' ? 'busy' : 'conflict', messageOf(error))
  }
}

/**
 * Returns the signing key: the root key for genesis and key statements, otherwise the statement key
 * that was valid at that position.
 */
function signerOf(tables: Tables, statement: Statement): NamedKey | undefined {
  const name = signerNameOf(statement)
  if (statement.kind === 'federation') return { name, publicKey: statement.root }
  const member = get(tables, 'ledgerMembers', statement.from)
  const isByRoot = statement.kind === 'genesis' || statement.kind === 'key'
  const publicKey = member && (isByRoot ? member.root : keysAt(member, statement)?.statement)
  return publicKey === undefined ? undefined : { name, publicKey }
}

function logOf(
  tables: Tables,
  { federation: fed }: Pick<LedgerHead, 'federation'>,
  { site, epoch }: { readonly site: SiteName; readonly epoch: number },
): NamedKey | undefined {
  const member = get(tables, 'ledgerMembers', site)
  const log = member && logVerifier(member, site, { fed, epoch })
  return log && { name: log.name, publicKey: Buffer.from(log.publicKey).toString('hex') }
}

/**
 * Builds the proof of inclusion in the recipient's log. The receipt identifies that log by the
 * site's epoch at the time.
 */
function remoteInclusion(
  tables: Tables,
  head: Pick<LedgerHead, 'federation'>,
  { site, siteIndex: index, proof }: { site: string; siteIndex: number; proof: string },
): InclusionProof | undefined {
  const epoch = Number(/\/e([1-9]\d*)$/m.exec(proof)?.[1])
  const log = logOf(tables, head, { site: site as SiteName, epoch })
  return log && { site, index, proof, log }
}

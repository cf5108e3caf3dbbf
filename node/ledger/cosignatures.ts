// Collects the witnesses' cosignatures for a checkpoint of this site's Merkle log.

import { fromBase64, toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { policyOf } from '../../protocol/rules/ledger/tables.ts'
import { viewOf } from '../loop/tables.ts'

/** Returns the signature lines of the witnesses that cosigned exactly this checkpoint. */
export function cosignaturesOf(
  tables: Tables,
  { size, text }: { readonly size: number; readonly text: string },
): string[] {
  const [, , rootHash = ''] = text.split('\n')
  const root = toHex(fromBase64(rootHash) ?? new Uint8Array())
  const lines: string[] = []
  const view = viewOf(tables)
  // A checkpoint has a limited number of lines, so the witnesses named in the policy come first.
  const counted = new Set(policyOf(view).witnesses)
  const stored = [...view.entries('cosigned')].toSorted(
    ([a], [b]) => Number(counted.has(b as SiteName)) - Number(counted.has(a as SiteName)),
  )
  for (const [, known] of stored) {
    lines.push(
      ...known.filter((one) => one.size === size && one.root === root).map(({ line }) => line),
    )
  }
  return lines
}

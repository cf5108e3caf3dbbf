// The witnesses' lines under a head of this site's own log.

import { fromBase64, toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { policyOf } from '../../protocol/rules/ledger/tables.ts'
import { viewOf } from '../loop/tables.ts'

/** Of the witnesses that have stored this very head. */
export function cosignaturesOf(
  tables: Tables,
  { size, text }: { readonly size: number; readonly text: string },
): string[] {
  const [, , rootHash = ''] = text.split('\n')
  const root = toHex(fromBase64(rootHash) ?? new Uint8Array())
  const lines: string[] = []
  const view = viewOf(tables)
  // A head has room for few lines: those that the policy counts come first.
  const counted = new Set(policyOf(view).witnesses)
  const kept = [...view.entries('cosigned')].toSorted(
    ([a], [b]) => Number(counted.has(b as SiteName)) - Number(counted.has(a as SiteName)),
  )
  for (const [, known] of kept) {
    lines.push(
      ...known.filter((one) => one.size === size && one.root === root).map(({ line }) => line),
    )
  }
  return lines
}

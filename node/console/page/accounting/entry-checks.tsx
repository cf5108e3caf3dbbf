// What this browser has found out about one entry of the ledger by itself.

import { useMemo } from 'preact/hooks'
import type { EntryProof } from '../../../http/api/ledger.ts'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useAnswer } from '../shared/live.ts'
import { linkTo, withQuery } from '../shared/route.ts'
import { checkEntry } from './entry-check.ts'

/** Its proof stays good; a receipt of the other site may still come. */
const lookEachMs = 60_000

export function EntryChecks({ index, note }: { index: number; note: string }): Shown {
  const { value, error } = useAnswer<EntryProof>(
    withQuery('v1/view/ledger/proof', { entry: index }),
    lookEachMs,
  )
  const lines = useMemo(() => value && checkEntry(value, note), [value, note])
  if (error) return <p class="note more">Not checked here: {plain(error.message)}.</p>
  return (
    <>
      <ul class="checks" aria-label="checked in this browser">
        {lines?.map(({ holds, text }) => (
          <li>
            <span class={`state ${holds ? 'done' : 'failed'}`}>
              <span class="sign" aria-hidden="true">
                {holds ? '✓' : '✕'}
              </span>
            </span>{' '}
            {text}
          </li>
        ))}
      </ul>
      {lines && (
        <p class="note">
          This browser has checked that by itself, with the keys that this ledger names.{' '}
          <a href={linkTo('verify')}>Verify</a> checks the keys and all other entries.
        </p>
      )}
    </>
  )
}

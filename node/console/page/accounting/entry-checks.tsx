// Shows the results of verifying one ledger entry in the browser.

import { useMemo } from 'preact/hooks'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { CheckMark } from './check-mark.tsx'
import { checkEntry } from './entry-check.ts'

/** The proof stays valid, but the other site's receipt may arrive later. */
const pollIntervalMs = 60_000

export function EntryChecks({ index, note }: { index: number; note: string }): Rendered {
  const { value, error } = useResponse('GET /v1/view/ledger/proof', {
    query: { entry: index },
    everyMs: pollIntervalMs,
  })
  const lines = useMemo(() => value && checkEntry(value, note), [value, note])
  if (error) return <p class="note more">Not verified: {plain(error.message)}.</p>
  return (
    <>
      <ul class="checks" aria-label="verified in this browser">
        {lines?.map(({ isValid, text }) => (
          <li>
            <CheckMark isValid={isValid} /> {text}
          </li>
        ))}
      </ul>
      {lines && (
        <p class="note">
          Verified in this browser with the keys listed in this ledger.{' '}
          <a href={linkTo('verify')}>Verify</a> also checks the keys and all other entries.
        </p>
      )}
    </>
  )
}

// Where private documents are dropped on an entry, to see what its hashes stand for. They stay in
// the browser.

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { UsageTotal } from '../../../../protocol/rules/jobs/run.ts'
import type { LedgerEntryRow } from '../../../http/api/ledger.ts'
import { plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import type { OpenedHash, Opening } from './opened-hashes.ts'

/** Whoever walks along a hold need not drop them on each of its entries. */
let kept: readonly File[] = []

/** What the hashes in an entry stand for; undefined: it has none that a document opens. */
export function hashesIn({ kind, body }: LedgerEntryRow): string | undefined {
  if (kind === 'contract') return body['side'] === 'offer' ? 'the job and the bid' : undefined
  return kind === 'hold'
    ? 'which tasks it is for'
    : kind === 'usage'
      ? 'what each task used'
      : kind === 'digest'
        ? 'the tasks of its day'
        : undefined
}

export function EntryDocuments({
  row,
  note,
  walk,
}: {
  row: LedgerEntryRow
  note: string
  walk: readonly LedgerEntryRow[]
}): Shown {
  const [opening, setOpening] = useState<Opening>()
  const input = useRef<HTMLInputElement>(null)
  const take = async (files: readonly File[]): Promise<void> => {
    if (files.length === 0) return
    kept = files
    const before = walk.findLast(({ kind, index }) => kind === 'usage' && index < row.index)
    try {
      const { openHashes } = await import('./opened-hashes.ts')
      setOpening(
        await openHashes(
          note,
          before?.body as UsageTotal | undefined,
          files.map((file) => ({ name: file.name, bytes: partsOf(file) })),
        ),
      )
    } catch {
      kept = []
      setOpening({ opened: [], others: 0, unread: 'it cannot be read: bring files, not a folder' })
    }
  }
  useLayoutEffect(() => {
    void take(kept)
    // Anywhere on the page: a browser would otherwise leave it, and show the file.
    const stop = new AbortController()
    const { signal } = stop
    addEventListener('dragover', (event) => event.preventDefault(), { signal })
    addEventListener(
      'drop',
      (event) => {
        event.preventDefault()
        void take([...(event.dataTransfer?.files ?? [])])
      },
      { signal },
    )
    return () => stop.abort()
  }, [])
  const command =
    row.kind === 'digest' ? 'gridnode ledger digest DAY' : 'gridnode ledger documents JOB'
  return (
    <>
      <h2>What its hashes stand for</h2>
      <div class="drop">
        <p>
          The entry has only a hash of {hashesIn(row)}. Drop here what <code>{command}</code> has
          printed, or{' '}
          <button type="button" class="link" onClick={() => input.current!.click()}>
            choose documents
          </button>
          . They stay in this browser.
        </p>
        <input
          type="file"
          multiple
          hidden
          ref={input}
          onChange={() => void take([...(input.current!.files ?? [])])}
        />
      </div>
      <div role="status">{opening && <Opened {...opening} />}</div>
    </>
  )
}

function Opened({ opened, others, unread }: Opening): Shown {
  return (
    <>
      {unread && <p class="refusal more">{plain(unread)}</p>}
      {opened.length === 0 && (others > 0 || !unread) && (
        <p class="more">
          No document for this entry is among the {plural(others, 'document')} that you brought.
        </p>
      )}
      <ul class="checks">
        {opened.map((one) => (
          <Document {...one} />
        ))}
      </ul>
    </>
  )
}

const saidMax = 20_000

function Document({ kind, hash, mismatch, says }: OpenedHash): Shown {
  const holds = mismatch === undefined
  return (
    <li>
      <p>
        <span class={`state ${holds ? 'done' : 'failed'}`}>
          <span class="sign" aria-hidden="true">
            {holds ? '✓' : '✕'}
          </span>
        </span>{' '}
        This {kind} document has the hash <span class="id">{hash.slice(0, 8)}</span>
        {holds
          ? ', and agrees with the entry.'
          : `, and contradicts the entry: ${plain(mismatch)}.`}
      </p>
      <pre class="text" tabIndex={0} aria-label={`the ${kind} document`}>
        {plain(says.slice(0, saidMax))}
        {says.length > saidMax && '…'}
      </pre>
    </li>
  )
}

/** Not every browser can go through a stream by itself. */
async function* partsOf(file: File): AsyncGenerator<Uint8Array, undefined> {
  const reader = file.stream().getReader()
  for (let part = await reader.read(); !part.done; part = await reader.read()) yield part.value
}

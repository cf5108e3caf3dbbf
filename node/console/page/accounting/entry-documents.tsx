// A drop zone that matches private documents against the hashes in a ledger entry. The documents
// are not uploaded.

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { LedgerEntryRow } from '../../../../protocol/api/ledger.ts'
import type { UsageTotal } from '../../../../protocol/rules/jobs/run.ts'
import { plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { CheckMark } from './check-mark.tsx'
import type { OpenedHash, Opening } from './document-matches.ts'

/**
 * Cached so that a user who steps through the entries of a credit hold drops the files only once.
 */
let cachedFiles: readonly File[] = []

/**
 * Describes what the hashes in an entry refer to. Returns undefined if none refers to a document.
 */
export function hashesIn({ kind, body }: LedgerEntryRow): string | undefined {
  if (kind === 'contract') return body['side'] === 'offer' ? 'the job and the bid' : undefined
  return kind === 'hold'
    ? 'its task list'
    : kind === 'usage'
      ? "each task's usage"
      : kind === 'digest'
        ? "that day's tasks"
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
}): Rendered {
  const [opening, setOpening] = useState<Opening>()
  const input = useRef<HTMLInputElement>(null)
  const openFiles = async (files: readonly File[]): Promise<void> => {
    if (files.length === 0) return
    cachedFiles = files
    const before = walk.findLast(({ kind, index }) => kind === 'usage' && index < row.index)
    try {
      const { openHashes } = await import('./document-matches.ts')
      setOpening(
        await openHashes(
          note,
          before?.body as UsageTotal | undefined,
          files.map((file) => ({ name: file.name, bytes: partsOf(file) })),
        ),
      )
    } catch {
      cachedFiles = []
      setOpening({
        opened: [],
        others: 0,
        unread: 'cannot read the input: select files, not a directory',
      })
    }
  }
  useLayoutEffect(() => {
    void openFiles(cachedFiles)
    // Handles drops anywhere on the page; otherwise the browser would navigate to the file.
    const stop = new AbortController()
    const { signal } = stop
    addEventListener('dragover', (event) => event.preventDefault(), { signal })
    addEventListener(
      'drop',
      (event) => {
        event.preventDefault()
        void openFiles([...(event.dataTransfer?.files ?? [])])
      },
      { signal },
    )
    return () => stop.abort()
  }, [])
  const command =
    row.kind === 'digest'
      ? 'gridnode billing ledger digest DAY'
      : 'gridnode billing ledger documents JOB'
  return (
    <Card title="Hashed documents">
      <div class="drop">
        <p>
          The entry contains only a hash of {hashesIn(row)}. Drop the output of{' '}
          <code>{command}</code> here, or{' '}
          <button type="button" class="link" onClick={() => input.current!.click()}>
            choose documents
          </button>
          . They are not uploaded.
        </p>
        <input
          type="file"
          multiple
          hidden
          ref={input}
          onChange={() => void openFiles([...(input.current!.files ?? [])])}
        />
      </div>
      <div role="status">{opening && <Opened {...opening} />}</div>
    </Card>
  )
}

function Opened({ opened, others, unread }: Opening): Rendered {
  return (
    <>
      {unread && <p class="refusal more">{plain(unread)}</p>}
      {opened.length === 0 && (others > 0 || !unread) && (
        <p class="more">This entry matches none of the {plural(others, 'document')} provided.</p>
      )}
      <ul class="checks">
        {opened.map((one) => (
          <Document {...one} />
        ))}
      </ul>
    </>
  )
}

const shownCharactersMax = 20_000

function Document({ kind, hash, mismatch, summary }: OpenedHash): Rendered {
  const matches = mismatch === undefined
  return (
    <li>
      <p>
        <CheckMark isValid={matches} /> This {kind} document has the hash{' '}
        <span class="id">{hash.slice(0, 8)}</span>
        {matches ? ' and matches the entry.' : ` and contradicts the entry: ${plain(mismatch)}.`}
      </p>
      <pre class="text" tabIndex={0} aria-label={`the ${kind} document`}>
        {plain(summary.slice(0, shownCharactersMax))}
        {summary.length > shownCharactersMax && '…'}
      </pre>
    </li>
  )
}

/** Reads a file in chunks. Not all browsers support async iteration over a stream. */
async function* partsOf(file: File): AsyncGenerator<Uint8Array, undefined> {
  const reader = file.stream().getReader()
  for (let part = await reader.read(); !part.done; part = await reader.read()) yield part.value
}

// Parses the signed head of an exported ledger, and validates what it can without the entries.

import { parseCheckpoint, type Checkpoint } from '../../base/checkpoint.ts'
import { fromUtf8 } from '../../base/encoding.ts'
import { parseSiteName, type SiteName } from '../../base/ids.ts'
import { headBounds, parseNote, type OpenNote } from '../../base/note.ts'
import { lineEndHint, type LogFiles } from './log-files.ts'

export interface LogHead {
  readonly site: SiteName
  readonly checkpoint: Checkpoint
  readonly note: OpenNote
}

type HeadResult =
  | { readonly kind: 'head'; readonly head: LogHead }
  /** The input is a ledger, but its head is invalid. */
  | { readonly kind: 'broken'; readonly detail: string }
  /** The input is not a ledger. */
  | { readonly kind: 'unusable'; readonly detail: string }

const originPattern = /^([^/]+)\/gridnode\/[0-9a-f]{16}\/e[1-9][0-9]*$/

export async function readHead(files: LogFiles): Promise<HeadResult> {
  const bytes = await files.read('checkpoint', headBounds.bytesMax)
  if (!bytes) {
    const detail =
      files.absence ??
      'file `checkpoint` not found; expected a directory written by `gridnode billing ledger export ' +
        'DIR`'
    return { kind: 'unusable', detail }
  }
  // A byte order mark is a modification, like any other extra byte.
  const text = fromUtf8(bytes)
  if (text === undefined) return broken('it is not valid UTF-8')
  const note = parseNote(text, headBounds)
  if (!note.ok) return broken(note.refusal.detail + lineEndHint(bytes))
  const checkpoint = parseCheckpoint(note.value.text)
  if (!checkpoint.ok) return broken(checkpoint.refusal.detail)
  const name = originPattern.exec(checkpoint.value.origin)?.[1]
  const site = parseSiteName(name ?? '')
  if (!site) {
    return broken(
      `the origin ${checkpoint.value.origin} does not match SITE/gridnode/FEDERATION/eEPOCH`,
    )
  }
  if (checkpoint.value.size === 0) return broken('the log has no entries')
  return { kind: 'head', head: { site, checkpoint: checkpoint.value, note: note.value } }
}

function broken(detail: string): HeadResult {
  return { kind: 'broken', detail: `invalid checkpoint: ${detail}` }
}

// Reads the signed head of an exported ledger, as far as possible before its entries are known.

import { parseCheckpoint, type Checkpoint } from '../../base/checkpoint.ts'
import { fromUtf8 } from '../../base/encoding.ts'
import { parseSiteName, type SiteName } from '../../base/ids.ts'
import { headBounds, parseNote, type OpenNote } from '../../base/note.ts'
import type { LogFiles } from './log-files.ts'

export interface LogHead {
  readonly site: SiteName
  readonly checkpoint: Checkpoint
  readonly note: OpenNote
}

export type HeadResult =
  | { readonly kind: 'head'; readonly head: LogHead }
  /** It is a ledger, but its head is wrong. */
  | { readonly kind: 'broken'; readonly detail: string }
  /** It is not a ledger. */
  | { readonly kind: 'unusable'; readonly detail: string }

const originPattern = /^([^/]+)\/gridnode\/[0-9a-f]{16}\/e[1-9][0-9]*$/

export async function readHead(files: LogFiles): Promise<HeadResult> {
  const bytes = await files.read('checkpoint', headBounds.bytesMax)
  if (!bytes) {
    const detail =
      files.absence ??
      'there is no file `checkpoint`; expected a directory written ' +
        'by `gridnode ledger export DIR`'
    return { kind: 'unusable', detail }
  }
  // A byte order mark counts as a change, like any other byte.
  const text = fromUtf8(bytes)
  if (text === undefined) return broken('it is not UTF-8')
  const note = parseNote(text, headBounds)
  if (!note.ok) return broken(note.refusal.detail)
  const checkpoint = parseCheckpoint(note.value.text)
  if (!checkpoint.ok) return broken(checkpoint.refusal.detail)
  const name = originPattern.exec(checkpoint.value.origin)?.[1]
  const site = parseSiteName(name ?? '')
  if (!site) {
    return broken(`the origin ${checkpoint.value.origin} is not SITE/gridnode/FEDERATION/eEPOCH`)
  }
  if (checkpoint.value.size === 0) return broken('the log has no entries')
  return { kind: 'head', head: { site, checkpoint: checkpoint.value, note: note.value } }
}

function broken(detail: string): HeadResult {
  return { kind: 'broken', detail: `its checkpoint cannot be read: ${detail}` }
}

// Decodes a host's response about a path in a running task. The home does not validate its contents.

import type { PeekResponse } from '../../../../../protocol/api/requests.ts'

export interface PeekedEntry {
  readonly name: string
  readonly kind: string
  readonly sizeBytes: number
  readonly modifiedEpochMs: number
}

export type Peeked =
  | { readonly kind: 'directory'; readonly entries: readonly PeekedEntry[] }
  /** `text` is '' for a binary file. */
  | {
      readonly kind: 'file'
      readonly text: string
      readonly shownBytes: number
      readonly sizeBytes: number
    }

/** Hosts list at most this many entries. */
export const entriesMax = 1_000

/** @throws if the response is malformed */
export function readPeek(response: PeekResponse): Peeked {
  if (response.kind === 'file') {
    const bytes = Uint8Array.fromBase64(response.bytes)
    const text = bytes.includes(0) ? '' : new TextDecoder().decode(bytes).replaceAll('\r\n', '\n')
    return { kind: 'file', text, shownBytes: bytes.length, sizeBytes: response.size }
  }
  const listed = JSON.parse(response.entries) as readonly Readonly<Record<string, unknown>>[]
  const entries = listed.slice(0, entriesMax).map(({ name, kind, sizeBytes, modifiedEpochMs }) => ({
    name: String(name),
    kind: String(kind),
    sizeBytes: Number(sizeBytes) || 0,
    modifiedEpochMs: new Date(Number(modifiedEpochMs)).getTime() || 0,
  }))
  return { kind: 'directory', entries }
}

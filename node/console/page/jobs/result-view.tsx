// Looks at a result in place: text as text, and pictures that are known by their first bytes. All
// else is only saved.

import { useEffect, useState } from 'preact/hooks'
import { formatBytes } from '../../../../protocol/base/units.ts'
import type { ResultFile } from '../../../http/api/jobs.ts'
import { Refusal } from '../shared/components.tsx'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { askBytes, Refused } from '../shared/session.ts'

const textBytesMax = 256 * 1024
const pictureBytesMax = 20 * 1024 * 1024

/** How each kind begins, one character a byte. */
const pictures: readonly (readonly [type: string, start: RegExp])[] = [
  ['image/png', /^\x89PNG\r\n\x1a\n/],
  ['image/jpeg', /^\xff\xd8\xff/],
  ['image/gif', /^GIF8[79]a/],
  ['image/webp', /^RIFF[^]{4}WEBP/],
]

type Seen =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'picture'; readonly url: string }
  | { readonly kind: 'other' }
  | { readonly kind: 'refused'; readonly error: Refused }

export function ResultView({ path, file }: { path: string; file: ResultFile }): Shown {
  const [seen, setSeen] = useState<Seen>()
  useEffect(() => {
    const stop = new AbortController()
    let url = ''
    setSeen(undefined)
    look(path, file, stop.signal).then(
      (found) => {
        if (found.kind === 'picture') url = found.url
        if (stop.signal.aborted) URL.revokeObjectURL(url)
        else setSeen(found)
      },
      (cause: unknown) => {
        if (!stop.signal.aborted) {
          setSeen({
            kind: 'refused',
            error:
              cause instanceof Refused ? cause : new Refused('away', 'The site does not answer.'),
          })
        }
      },
    )
    return () => {
      stop.abort()
      URL.revokeObjectURL(url)
    }
  }, [path, file.sizeBytes])
  if (!seen) return <span />
  if (seen.kind === 'refused') return <Refusal error={seen.error} />
  if (seen.kind === 'picture') return <img class="result" src={seen.url} alt={file.path} />
  if (seen.kind === 'other') {
    return <p class="empty">This is neither text nor a picture that can be shown here.</p>
  }
  return (
    <>
      <pre class="text log" tabIndex={0} role="region" aria-label={file.path}>
        {seen.text === '' ? <span class="empty">It is empty.</span> : plain(seen.text)}
      </pre>
      {file.sizeBytes > textBytesMax && (
        <p class="hint">
          the first {formatBytes(textBytesMax)} of {formatBytes(file.sizeBytes)}
        </p>
      )}
    </>
  )
}

async function look(path: string, { sizeBytes }: ResultFile, signal: AbortSignal): Promise<Seen> {
  const first = await askBytes(path, textBytesMax, signal)
  const start = String.fromCharCode(...first.subarray(0, 16))
  const [type] = pictures.find(([, known]) => known.test(start)) ?? []
  if (type !== undefined && sizeBytes <= pictureBytesMax) {
    const all = sizeBytes <= first.length ? first : await askBytes(path, pictureBytesMax, signal)
    return { kind: 'picture', url: URL.createObjectURL(new Blob([all], { type })) }
  }
  if (type !== undefined || first.includes(0)) return { kind: 'other' }
  return { kind: 'text', text: new TextDecoder().decode(first) }
}

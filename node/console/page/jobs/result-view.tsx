// Previews a result file: text, or an image recognized by its magic bytes. Other files can only be
// downloaded.

import { useEffect, useState } from 'preact/hooks'
import { formatBytes } from '../../../../protocol/base/units.ts'
import type { ResultFile } from '../../../http/api/jobs.ts'
import { Refusal } from '../shared/components.tsx'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { Refused, requestBytes } from '../shared/session.ts'

const textBytesMax = 256 * 1024
const imageBytesMax = 20 * 1024 * 1024

/** Magic bytes of each image type, one character per byte. */
const imageTypes: readonly (readonly [type: string, start: RegExp])[] = [
  ['image/png', /^\x89PNG\r\n\x1a\n/],
  ['image/jpeg', /^\xff\xd8\xff/],
  ['image/gif', /^GIF8[79]a/],
  ['image/webp', /^RIFF[^]{4}WEBP/],
]

type Preview =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'picture'; readonly url: string }
  | { readonly kind: 'other' }
  | { readonly kind: 'refused'; readonly error: Refused }

export function ResultView({ path, file }: { path: string; file: ResultFile }): Shown {
  const [preview, setPreview] = useState<Preview>()
  useEffect(() => {
    const stop = new AbortController()
    let url = ''
    setPreview(undefined)
    loadPreview(path, file, stop.signal).then(
      (found) => {
        if (found.kind === 'picture') url = found.url
        if (stop.signal.aborted) URL.revokeObjectURL(url)
        else setPreview(found)
      },
      (cause: unknown) => {
        if (!stop.signal.aborted) {
          setPreview({
            kind: 'refused',
            error:
              cause instanceof Refused ? cause : new Refused('away', 'The site is not responding.'),
          })
        }
      },
    )
    return () => {
      stop.abort()
      URL.revokeObjectURL(url)
    }
  }, [path, file.sizeBytes])
  if (!preview) return <span />
  if (preview.kind === 'refused') return <Refusal error={preview.error} />
  if (preview.kind === 'picture') return <img class="result" src={preview.url} alt={file.path} />
  if (preview.kind === 'other') {
    return <p class="empty">No preview is available for this file type.</p>
  }
  return (
    <>
      <pre class="text log" tabIndex={0} role="region" aria-label={file.path}>
        {preview.text === '' ? <span class="empty">The file is empty.</span> : plain(preview.text)}
      </pre>
      {file.sizeBytes > textBytesMax && (
        <p class="hint">
          the first {formatBytes(textBytesMax)} of {formatBytes(file.sizeBytes)}
        </p>
      )}
    </>
  )
}

async function loadPreview(
  path: string,
  { sizeBytes }: ResultFile,
  signal: AbortSignal,
): Promise<Preview> {
  const first = await requestBytes(path, textBytesMax, signal)
  const start = String.fromCharCode(...first.subarray(0, 16))
  const [type] = imageTypes.find(([, known]) => known.test(start)) ?? []
  if (type !== undefined && sizeBytes <= imageBytesMax) {
    const all = sizeBytes <= first.length ? first : await requestBytes(path, imageBytesMax, signal)
    return { kind: 'picture', url: URL.createObjectURL(new Blob([all], { type })) }
  }
  if (type !== undefined || first.includes(0)) return { kind: 'other' }
  return { kind: 'text', text: new TextDecoder().decode(first) }
}

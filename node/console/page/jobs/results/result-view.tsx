// Previews a result file as an image, a table or text. Other files can only be downloaded.
//
// Invariant: an SVG file is drawn onto a canvas. Its scripts never run, and no URL remains at which
// it could be opened as a document of this origin.

import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { ResultFile } from '../../../../../protocol/api/jobs.ts'
import { formatBytes } from '../../../../../protocol/base/units.ts'
import { Button } from '../../shared/controls.tsx'
import { grouped, plain } from '../../shared/format.ts'
import type { Rendered } from '../../shared/html.ts'
import { asRefused, requestBytes, type Download } from '../../shared/session.ts'
import { Empty, ErrorState, Loading } from '../../shared/status.tsx'
import { styledText } from '../log/ansi.ts'
import { parseDelimited, previewLimits, type DelimitedTable } from './delimited-text.ts'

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
  | { readonly kind: 'text'; readonly text: string; readonly table?: DelimitedTable }
  | { readonly kind: 'image'; readonly url: string }
  | { readonly kind: 'drawing'; readonly image: HTMLImageElement }
  | { readonly kind: 'none'; readonly reason: string }
  | { readonly kind: 'failed'; readonly message: string }

export function ResultView({ request, file }: { request: Download; file: ResultFile }): Rendered {
  const [preview, setPreview] = useState<Preview>()
  const [attempt, setAttempt] = useState(0)
  useEffect(() => {
    const stop = new AbortController()
    let url = ''
    setPreview(undefined)
    loadPreview(request, file, stop.signal).then(
      (found) => {
        if (found.kind === 'image') url = found.url
        if (stop.signal.aborted) URL.revokeObjectURL(url)
        else setPreview(found)
      },
      (cause: unknown) => {
        const { message } = asRefused(cause)
        if (!stop.signal.aborted) setPreview({ kind: 'failed', message })
      },
    )
    return () => {
      stop.abort()
      URL.revokeObjectURL(url)
    }
  }, [request.path, file.sizeBytes, attempt])
  const name = plain(file.path)
  if (!preview) return <Loading />
  if (preview.kind === 'failed')
    return <ErrorState error={preview} retry={() => setAttempt(attempt + 1)} />
  if (preview.kind === 'drawing') return <Drawing image={preview.image} name={name} />
  if (preview.kind === 'image') {
    const onError = (): void => setPreview({ kind: 'none', reason: 'The image is damaged.' })
    return <img class="result" src={preview.url} alt={name} onError={onError} />
  }
  if (preview.kind === 'text') return <TextView {...preview} file={file} />
  return (
    <Empty title="No preview" icon="file">
      {preview.reason} Download the file to open it.
    </Empty>
  )
}

function Drawing({ image, name }: { image: HTMLImageElement; name: string }): Rendered {
  const canvas = useRef<HTMLCanvasElement>(null)
  useLayoutEffect(() => {
    const element = canvas.current!
    const [width, height] = [image.naturalWidth || 800, image.naturalHeight || 600]
    const available = element.parentElement!.clientWidth
    // Twice the displayed size is sharp on dense screens, and still scales down smoothly.
    const scale = 2 * Math.min(available / width, (innerHeight * 0.7) / height)
    element.width = Math.ceil(width * scale)
    element.height = Math.ceil(height * scale)
    element.getContext('2d')!.drawImage(image, 0, 0, element.width, element.height)
  }, [image])
  return <canvas class="result" ref={canvas} role="img" aria-label={name} />
}

function TextView({
  text,
  table,
  file,
}: {
  text: string
  table?: DelimitedTable
  file: ResultFile
}): Rendered {
  const [isText, setText] = useState(false)
  const name = plain(file.path)
  const shown = isText ? undefined : table
  const limits = shown
    ? [
        shown.hasMoreRows && `${grouped(shown.rows.length - 1)} rows`,
        shown.columns > previewLimits.columns &&
          `${previewLimits.columns} of ${grouped(shown.columns)} columns`,
      ]
    : [file.sizeBytes > textBytesMax && formatBytes(textBytesMax)]
  const part = limits.filter(Boolean).join(' and ')
  return (
    <>
      {shown ? (
        <TableView table={shown} name={name} />
      ) : (
        <pre class="text log" tabIndex={0} role="region" aria-label={name}>
          {text === '' ? <span class="note">The file is empty.</span> : styledText(text).text}
        </pre>
      )}
      {(part || table) && (
        <p class="row">
          {table && (
            <Button small onClick={() => setText(!isText)}>
              {isText ? 'Show as table' : 'Show as text'}
            </Button>
          )}
          {part && (
            <span class="note">
              The first {part} are shown. Download the file to see all of it.
            </span>
          )}
        </p>
      )}
    </>
  )
}

function TableView({ table: { rows }, name }: { table: DelimitedTable; name: string }): Rendered {
  const [header = [], ...body] = rows
  const columns = Array.from({ length: Math.max(...rows.map(({ length }) => length)) }, (_, at) =>
    body.every((row) => /^([-+]?[\d.,]+(e[-+]?\d+)?|NaN|NA)?$/i.test(row[at] ?? ''))
      ? 'is-number'
      : undefined,
  )
  return (
    <div class="result-table" tabIndex={0} role="region" aria-label={name}>
      <table>
        <thead>
          <tr>
            {columns.map((kind, at) => (
              <th scope="col" class={kind}>
                {plain(header[at] ?? '').trim() || <span class="unseen">Column {at + 1}</span>}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {body.map((row) => (
            <tr>
              {columns.map((kind, at) => (
                <td class={kind}>{plain(row[at] ?? '')}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

async function loadPreview(
  request: Download,
  file: ResultFile,
  signal: AbortSignal,
): Promise<Preview> {
  const first = await requestBytes(request, textBytesMax, signal)
  const isComplete = file.sizeBytes <= first.length
  const start = String.fromCharCode(...first.subarray(0, 16))
  const isSvg = /\.svg$/i.test(file.path)
  const [known] = imageTypes.find(([, magic]) => magic.test(start)) ?? []
  const type = known ?? (isSvg ? 'image/svg+xml' : undefined)
  if (type !== undefined) {
    if (file.sizeBytes > imageBytesMax) {
      return { kind: 'none', reason: `The image is larger than ${formatBytes(imageBytesMax)}.` }
    }
    const all = isComplete ? first : await requestBytes(request, file.sizeBytes, signal)
    const url = URL.createObjectURL(new Blob([all], { type }))
    if (known) return { kind: 'image', url }
    const image = await decoded(url)
    if (image) return { kind: 'drawing', image }
  }
  if (first.includes(0)) return { kind: 'none', reason: 'The file is not text or an image.' }
  const text = new TextDecoder().decode(first)
  const table = /\.(csv|tsv)$/i.test(file.path) ? parseDelimited(text, isComplete) : undefined
  return { kind: 'text', text, ...(table && table.rows.length > 1 && { table }) }
}

/** Loads an image and revokes its URL. Returns undefined if the image is invalid. */
function decoded(url: string): Promise<HTMLImageElement | undefined> {
  return new Promise<HTMLImageElement | undefined>((resolve) => {
    const image = new Image()
    image.onload = () => resolve(image)
    image.onerror = () => resolve(undefined)
    image.src = url
  }).finally(() => URL.revokeObjectURL(url))
}

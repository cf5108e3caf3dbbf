// Serves the static files of the web console. A checkout compiles the scripts on the first request;
// an installed package reads the result that cli/build/bundle.ts stored.
//
// Invariants: a file is served under a hash of all, so a browser keeps it for ever and never mixes
// two versions. Nothing but what the page imports can be asked for.

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { PageFile } from '../http/browser-gateway.ts'
import { buildPage, type PageScripts } from './page-build.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))
const prebuilt = fileURLToPath(new URL('../../lib/console-page.json', import.meta.url))
const style = fileURLToPath(new URL('./page/console-page.css', import.meta.url))
const frame = fileURLToPath(new URL('./page/console-page.html', import.meta.url))
const icon = fileURLToPath(new URL('./page/icon.svg', import.meta.url))

const policy = (frames: readonly string[]): string =>
  [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self' blob:",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    `frame-ancestors ${frames.length === 0 ? "'none'" : frames.join(' ')}`,
    "require-trusted-types-for 'script'",
    'trusted-types gridnode',
  ].join('; ')

/** What a browser keeps to while it shows the page. */
const rulesFor = (frames: readonly string[]) => ({
  'content-security-policy': policy(frames),
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
})

export interface Pages {
  /** `path` without the slash at its beginning; `zipped`: the browser takes gzip. */
  file(path: string, zipped: boolean): PageFile | undefined
}

interface Content {
  readonly type: string
  readonly plain: Buffer
  readonly zipped: Buffer
}

/** Reads nothing before the first question. `frames`: whose pages may show these in a frame. */
export function openPages(frames: readonly string[] = []): Pages {
  const rules = rulesFor(frames)
  let all: ReadonlyMap<string, Content> | undefined
  return {
    file(path, zipped) {
      all ??= readAll()
      const found = all.get(path)
      if (!found) return undefined
      return {
        status: 200,
        headers: {
          'content-type': found.type,
          'cache-control': path === '' ? 'no-store' : 'public, max-age=31536000, immutable',
          'content-length': String((zipped ? found.zipped : found.plain).length),
          ...(zipped && { 'content-encoding': 'gzip' }),
          vary: 'accept-encoding',
          ...(!found.type.startsWith('text/javascript') && rules),
        },
        body: zipped ? found.zipped : found.plain,
      }
    },
  }
}

function readAll(): ReadonlyMap<string, Content> {
  const scripts = loadScripts()
  const texts = [
    ...Object.values(scripts.texts),
    readFileSync(style, 'utf8'),
    readFileSync(icon, 'utf8'),
  ]
  const folder = `a/${sha256Hex(texts.join('\0')).slice(0, 16)}`
  const script = 'text/javascript; charset=utf-8'
  const [first = '', ...others] = scripts.initial
  const ahead = others.map((name) => `<link rel="modulepreload" href="${folder}/${name}">`)
  const html = readFileSync(frame, 'utf8')
    .replaceAll('FOLDER', folder)
    .replace('FIRST', first)
    .replace('<!-- ahead -->', ahead.join('\n'))
  return new Map([
    ['', content('text/html; charset=utf-8', html)],
    [`${folder}/page.css`, content('text/css; charset=utf-8', readFileSync(style, 'utf8'))],
    [`${folder}/icon.svg`, content('image/svg+xml', readFileSync(icon, 'utf8'))],
    ...Object.entries(scripts.texts).map(
      ([name, text]) => [`${folder}/${name}`, content(script, text)] as const,
    ),
  ])
}

function content(type: string, text: string): Content {
  const plain = Buffer.from(text)
  return { type, plain, zipped: gzipSync(plain) }
}

/** A checkout ignores `lib/`, which may be older than the sources. */
function loadScripts(): PageScripts {
  if (import.meta.filename.endsWith('.ts')) return buildPage(root).scripts
  return JSON.parse(readFileSync(prebuilt, 'utf8')) as PageScripts
}

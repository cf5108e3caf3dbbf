// The scripts of the web console, as a checkout compiles and serves them.

import { openPages } from '../../../node/console/pages.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the compiled web console')

const pages = openPages()
const staticImport = /\b(?:import|from)"([^"]+\.js)"/g
const anyScript = /"(\.\/[\w-]+\.js)"/g

function textOf(path: string): string {
  const file = pages.file(path, false)
  assert.ok(file, `${path} is served`)
  return Buffer.from(file.body).toString()
}

const initialPaths = (): string[] =>
  [...textOf('').matchAll(/(?:href|src)="([^"]+)"/g)].map((found) => found[1]!)

/** Returns `paths` and all scripts that they reference through `pattern`, transitively. */
function reachable(paths: readonly string[], pattern: RegExp): string[] {
  const found = new Set(paths)
  for (const path of found) {
    for (const [, name] of textOf(path).matchAll(pattern)) {
      found.add(path.replace(/[^/]*$/, name!.replace('./', '')))
    }
  }
  return [...found]
}

const zippedBytes = (paths: readonly string[]): number =>
  paths.reduce((sum, path) => sum + pages.file(path, true)!.body.length, 0)

t(
  'the initial page load needs at most five cacheable files and 80 kB, with all scripts preloaded',
  () => {
    assert.equal(pages.file('', false)!.headers['cache-control'], 'no-store')
    const paths = initialPaths()
    for (const path of paths) {
      const { headers, body } = pages.file(path, true)!
      assert.match(headers['cache-control'] ?? '', 'max-age=31536000, immutable')
      assert.ok(body === pages.file(path, true)!.body, `${path} is compressed once`)
    }
    const entry = paths.filter((path) => path.endsWith('/console-page.js'))
    const scripts = paths.filter((path) => path.endsWith('.js'))
    assert.equal(reachable(entry, staticImport).toSorted(), scripts.toSorted(), 'preloaded scripts')
    const bytes = zippedBytes(paths)
    assert.ok(paths.length <= 5 && bytes <= 80_000, `${paths.length} files, ${bytes} bytes`)
  },
)

t('the Verify page and its worker load on demand', () => {
  const initial = initialPaths()
  const lazy = reachable(initial, anyScript).filter((path) => !initial.includes(path))
  const entries = lazy.filter((path) => /\/verify-(page-\w+|worker)\.js$/.test(path))
  assert.equal(entries.length, 2)
  const bytes = zippedBytes(reachable(entries, staticImport).filter((path) => lazy.includes(path)))
  assert.ok(bytes <= 250_000, `${bytes} bytes`)
})

// Checks that links between the documents resolve, that pages stay within their size limits, and
// that the README has the commands on its first screen.

import { existsSync } from 'node:fs'
import { basename, dirname, join, normalize } from 'node:path'
import { requiredPrograms } from '../../node/host/probe/script.ts'
import { assert, suite, warn } from '../harness.ts'
import { anchorOf, documents, filesBelow, read, readGuide, root, same, sourcesBelow } from './pages.ts'

const t = suite('all documentation pages')
const userPages = filesBelow('docs/user', '.md')
const guidePages = [...userPages, ...filesBelow('docs/admin', '.md')]

t('local links resolve', () => {
  for (const path of documents()) {
    const text = read(path).replaceAll(/^```[^]*?^```|`[^`\n]*`/gm, '')
    for (const [, target = ''] of text.matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(target)) continue
      const [file = '', anchor] = target.split('#')
      const found = file === '' ? path : normalize(join(dirname(path), file))
      assert.ok(existsSync(join(root, found)), `${path}: ${target}`)
      if (anchor === undefined) continue
      const headings = [...read(found).matchAll(/^#+ .*$/gm)].map(([line]) => anchorOf(line))
      assert.ok(headings.includes(anchor), `${path}: no heading for ${target}`)
    }
  }
})

t('the pages that messages, comments and units name exist', () => {
  const sources = ['cli', 'node', 'protocol'].flatMap(sourcesBelow)
  for (const path of [...sources, ...filesBelow('docs/deploy', '.service')]) {
    for (const [page] of read(path).matchAll(/\bdocs\/[\w/-]+\.md/g)) {
      assert.ok(existsSync(join(root, page)), `${path}: ${page}`)
    }
  }
})

t('the index of each guide lists all its pages', () => {
  for (const path of guidePages.filter((page) => basename(page) !== 'README.md')) {
    assert.ok(read(join(dirname(path), 'README.md')).includes(`](${basename(path)}`), path)
  }
})

t('the guides link only to files in the installed package', () => {
  for (const path of [...guidePages, 'docs/tutorial.md', 'docs/deploy/README.md']) {
    for (const [, target = ''] of read(path).matchAll(/\]\(([^)\s#]+)/g)) {
      if (/^[a-z]+:/.test(target)) continue
      const found = normalize(join(dirname(path), target))
      assert.match(found, /^(docs\/|node\/(scheduler|host)\/.*README\.md$)/, `${path}: ${target}`)
    }
  }
})

t('docs/admin/ lists the programs that the probe requires on a compute node', () => {
  const row = /^\| every job \| (.*) \|$/m.exec(readGuide('admin'))?.[1] ?? ''
  same(row.replaceAll('`', '').split(', '), requiredPrograms, 'programs')
})

t('the first screen of the README explains how to install, run and test', () => {
  const screen = read('README.md').split('\n').slice(0, 24)
  for (const command of ['npm start', 'npm test', 'gridnode submit']) {
    assert.ok(screen.some((line) => line.startsWith(`    ${command} `)), command)
  }
  assert.equal(screen.filter((line) => line.length > 100), [], 'lines that are too long')
})

t.after(() => {
  for (const path of ['README.md', ...guidePages]) {
    const wordsMax = path === 'README.md' ? 900 : 2500
    const words = read(path).trim().split(/\s+/).length
    if (words > wordsMax) warn(`${path} has ${words} words, over ${wordsMax}; move details to the reference`)
  }
  if (Buffer.byteLength(read('docs/DECISIONS.md')) > 18_000) {
    warn('docs/DECISIONS.md has over 18 KB; move the reasons for a single rule beside that rule')
  }
})

t("the users' pages leave notes on older versions to the changelog", () => {
  for (const path of [...userPages, ...filesBelow('docs/reference/jobs', '.md')]) {
    assert.equal(read(path).match(/version\s+\d+\.\d+\.\d+/g), null, path)
  }
})

t("the newest release in the changelog is the program's version", () => {
  const { version } = JSON.parse(read('package.json')) as { version: string }
  assert.equal(/^## (?!Unreleased$)(.*)$/m.exec(read('docs/CHANGELOG.md'))?.[1], version)
})

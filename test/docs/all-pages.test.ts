// Checks that links between the documents resolve, that pages stay within their size limits, and
// that the README has the commands on its first screen.

import { existsSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path'
import { requiredPrograms } from '../../node/host/probe/script.ts'
import { assert, suite } from '../harness.ts'
import { anchorOf, documents, read, root, same } from './pages.ts'

const t = suite('all documentation pages')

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

t("the administrator's pages link only to files in the installed package", () => {
  const pages = ['START', 'PERSONAL', 'USING', 'WORKFLOWS', 'OPERATING', 'USERS', 'ACCOUNTING', 'deploy/README']
  for (const path of pages.map((name) => `docs/${name}.md`)) {
    for (const [, target = ''] of read(path).matchAll(/\]\(([^)\s#]+)/g)) {
      if (/^[a-z]+:/.test(target)) continue
      const found = normalize(join(dirname(path), target))
      assert.match(found, /^(docs\/|node\/(scheduler|host)\/.*README\.md$)/, `${path}: ${target}`)
    }
  }
})

t('OPERATING lists the programs that the probe requires on a compute node', () => {
  const row = /^\| every job \| (.*) \|$/m.exec(read('docs/OPERATING.md'))?.[1] ?? ''
  same(row.replaceAll('`', '').split(', '), requiredPrograms, 'programs')
})

t('the first screen of the README explains how to install, run and test', () => {
  const screen = read('README.md').split('\n').slice(0, 24)
  for (const command of ['npm start', 'npm test', 'gridnode submit']) {
    assert.ok(screen.some((line) => line.startsWith(`    ${command} `)), command)
  }
  assert.equal(screen.filter((line) => line.length > 100), [], 'lines that are too long')
})

for (const [path, wordsMax] of [['README.md', 900], ['docs/USING.md', 2500]] as const) {
  t(`${path} has at most ${wordsMax} words`, () => {
    const words = read(path).trim().split(/\s+/).length
    assert.ok(words <= wordsMax, `${path} has ${words} words; move details to the reference`)
  })
}

t("the users' pages leave notes on older versions to the changelog", () => {
  for (const name of ['USING', 'RENTALS', 'REMOTE', 'WORKFLOWS', 'reference/jobs']) {
    assert.equal(read(`docs/${name}.md`).match(/version\s+\d+\.\d+\.\d+/g), null, name)
  }
})

t('docs/DECISIONS.md is at most 18 KB in size', () => {
  const bytes = Buffer.byteLength(read('docs/DECISIONS.md'))
  assert.ok(
    bytes <= 18_000,
    `DECISIONS has ${bytes} bytes; move reasons for a single rule beside that rule or its code`,
  )
})

t("the newest release in the changelog is the program's version", () => {
  const { version } = JSON.parse(read('package.json')) as { version: string }
  assert.equal(/^## (?!Unreleased$)(.*)$/m.exec(read('docs/CHANGELOG.md'))?.[1], version)
})

// Checks that the generated pages of docs/reference/ are up to date with the program's tables.

import { join } from 'node:path'
import { titleOf } from '../../cli/base/command.ts'
import { commandTable } from '../../cli/command-table.ts'
import { assert, suite } from '../harness.ts'
import { read, root } from './pages.ts'
import { otherPages, writePages } from './reference/directory.ts'
import { generatedNote } from './reference/markdown.ts'
import { referencePages } from './reference/pages.ts'

const t = suite('generated pages in docs/reference')

t('every page is up to date with the code, and says that it is generated', async () => {
  for (const [name, make] of Object.entries(referencePages)) {
    const text = await make()
    assert.ok(text.includes(generatedNote), `${name} lacks: ${generatedNote}`)
    assert.ok(read(`docs/reference/${name}`) === text,
      `docs/reference/${name} is out of date: run npm run docs`)
  }
})

t('no other page remains', () => {
  assert.equal(otherPages(join(root, 'docs/reference'), referencePages), [],
    'run npm run docs, and move pages that were written by hand to a guide')
})

t('the generator removes its obsolete pages, and no others', async (ctx) => {
  const directory = ctx.tmp()
  const generated = (): string => generatedNote
  const current = { 'jobs/current.md': generated }
  await writePages(directory, { ...current, 'jobs/old.md': generated, 'notes.md': () => 'by hand' })
  assert.equal(otherPages(directory, current).toSorted(), ['jobs/old.md', 'notes.md'])
  assert.equal(await writePages(directory, current), ['jobs/old.md'])
  assert.equal(otherPages(directory, {}).toSorted(), ['jobs/current.md', 'notes.md'])
})

t('an index links to every page, and to every command', () => {
  const indexes = read('docs/reference/commands.md') + read('docs/reference/jobs.md')
  for (const name of Object.keys(referencePages)) {
    const isListed = name.includes('/')
      ? indexes.includes(`](${name})`)
      : read('docs/README.md').includes(`](reference/${name})`)
    assert.ok(isListed, name)
  }
  for (const name of Object.keys(commandTable)) {
    const [group, word] = titleOf(commandTable, name).split(' ')
    const anchor = word === undefined ? '' : `#gridnode-${group}-${word}`
    assert.ok(indexes.includes(`](commands/${group}.md${anchor})`), name)
  }
})

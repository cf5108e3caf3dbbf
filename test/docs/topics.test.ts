// Tests how the Markdown of the help topics appears in a terminal.

import { resolveCommand } from '../../cli/base/command.ts'
import { commandTable } from '../../cli/command-table.ts'
import { jobTopics } from '../../cli/topics/job-topics.ts'
import { topicText } from '../../cli/topics/topic-text.ts'
import { assert, suite } from '../harness.ts'
import { filesBelow, same } from './pages.ts'

const t = suite('help topics on jobs')

t('markup is removed, code is preserved, and links name their target', () => {
  const cases = [
    ['## Title', 'Title'],
    ['**Bold**, *label*, `**`, `a/*.csv`, `gridnode why`', "Bold, label, '**', a/*.csv, 'gridnode why'"],
    ['[a](#b), [c](costs.md#d), [e](../../docs/F.md#g)', "a, c ('gridnode help costs'), e (docs/F.md#g)"],
    ['- one\n  two\n- three', '- one two\n- three'],
    ['    ls *\n      `pwd`', '  ls *\n    `pwd`'],
    ['| a | b |\n|---|---|\n| 1 | 2 |', 'a / b:\n  1\n      2'],
    ['| a | b | c |\n|---|---|---|\n| 1 | 2 | 3 |', '  1\n      b: 2\n      c: 3'],
  ] as const
  for (const [markdown, text] of cases) assert.equal(topicText(markdown), `${text}\n`)
})

t('every file is a topic that no command hides, and fits in 80 columns', async () => {
  const files = Object.keys(jobTopics).map((name) => `cli/topics/${name}.md`)
  same(filesBelow('cli/topics', '.md'), files, 'topics')
  for (const [name, topic] of Object.entries(jobTopics)) {
    assert.equal(resolveCommand(commandTable, [name]), undefined, name)
    assert.equal((await topic.load()).match(/.{81}|.*(`|\]\(|\|---).*/g), null, name)
  }
})

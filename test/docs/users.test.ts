// Checks that each config example in the pages on users and spending takes effect when it is
// appended verbatim to the file that init writes. test/e2e/allocation.test.ts uses
// shared-projects.md to share a project between real sites.

import { configChanges } from '../../node/config/changes.ts'
import { parseConfig } from '../../node/config/config.ts'
import { configText } from '../../node/config/text.ts'
import { assert, suite } from '../harness.ts'
import { blocksOf, read } from './pages.ts'

const t = suite('examples in the pages on users and spending')
const pages = ['users', 'allocations', 'shared-projects', 'queues', 'job-accounts']
const machine = { cores: 4, memoryBytes: 2 ** 32 }

t('the config examples take effect as written', () => {
  const examples = pages
    .flatMap((page) => blocksOf(read(`docs/admin/${page}.md`).replace('5f3c…', '5f'.repeat(32))))
    .filter((block) => block.startsWith('['))
  assert.ok(examples.length >= 7)
  const written = configText({
    site: 'b.example', listen: ['/ip4/127.0.0.1/tcp/7700'], scheduler: 'embedded',
  }, machine)
  for (const example of examples) {
    // The page states that these keys belong in the section that init has created.
    const text = example.startsWith('[accounts]')
      ? written.replace('[accounts]\n', `${example}\n`) : `${written}\n${example}`
    parseConfig(text, 'gridnode.toml', machine)
    assert.ok(configChanges(written, text).live.length > 0, example)
  }
})

// Checks that each config example in docs/admin/users.md takes effect when it is appended verbatim to the
// file that init writes. test/e2e/allocation.test.ts uses the page to share a project between real
// sites.

import { configChanges } from '../../node/config/changes.ts'
import { parseConfig } from '../../node/config/config.ts'
import { configText } from '../../node/config/text.ts'
import { assert, suite } from '../harness.ts'
import { blocksOf, read } from './pages.ts'

const t = suite('examples in docs/admin/users.md')
const machine = { cores: 4, memoryBytes: 2 ** 32 }

t('the config examples take effect as written', () => {
  const examples = blocksOf(read('docs/admin/users.md').replace('5f3c…', '5f'.repeat(32)))
    .filter((block) => block.startsWith('['))
  assert.ok(examples.length >= 5)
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

// Tests that the quoted words of commands in messages round-trip through a real shell.

import { spawnSync } from 'node:child_process'
import { quotedWord, shellWord } from '../../../protocol/base/shell-word.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('shell quoting')

t(
  'quoted words round-trip through a shell, and a space in a path is escaped without quotes',
  () => {
    const words = [
      '/srv/grid',
      '/srv/my site',
      "it's",
      '',
      '~',
      '$HOME `id` $(id)',
      'a\\b',
      '*',
      '#a',
      'é ü',
      'a;b&c|d',
      '"',
      '(a) {b} [c] <d> !e ?',
      'two\nlines',
      '\t',
      'a=b',
    ]
    for (const quote of [shellWord, quotedWord]) {
      const script = `printf '%s\\0' ${words.map(quote).join(' ')}`
      const ran = spawnSync('sh', ['-c', script], { encoding: 'utf8' })
      assert.equal(ran.stdout.split('\0').slice(0, -1), words)
    }
    assert.equal(shellWord('/srv/my site'), '/srv/my\\ site')
    assert.equal(['/srv/my site', "it's", 'a=b', '=ls'].map(quotedWord), [
      "'/srv/my site'",
      "'it'\\''s'",
      'a=b',
      "'=ls'",
    ])
  },
)

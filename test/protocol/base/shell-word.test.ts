// Words in commands of messages come back from a real shell as they were.

import { spawnSync } from 'node:child_process'
import { quotedWord, shellWord } from '../../../protocol/base/shell-word.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('shell words')

t('are read back by a shell as they were, and have no quotes where a path has a blank', () => {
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
})

// Checks that the manual mentions only commands and options that exist, and that the scripts of the
// user guide are valid. user-guide.test.ts runs them.

import { spellingsOf } from '../../cli/base/arguments.ts'
import { resolveCommand, sharedOptions } from '../../cli/base/command.ts'
import { commandTable } from '../../cli/command-table.ts'
import { helpPages } from '../../cli/help-pages.ts'
import { assert, suite } from '../harness.ts'
import { blocksOf, filesBelow, read } from './pages.ts'
import { readDirectives } from '../../protocol/scripts/directives.ts'
import { directiveNames } from '../../protocol/scripts/options/option-table.ts'

const t = suite('commands in the manual')

/** Returns the gridnode commands in code spans and blocks, each up to the next shell operator. */
function commandsIn(text: string): string[] {
  const code = [...text.matchAll(/^(?: {4}|\$ )(?:\$ )?(gridnode .*)$|`(gridnode [^`]+)`/gm)]
  return code.map(([, line, span]) => (line ?? span)!.split(/ [#|&>]| 2>|…|\.\.\./)[0]!.trim())
}

const manual = [
  ...filesBelow('docs/user', '.md'), ...filesBelow('docs/admin', '.md'),
  ...filesBelow('docs/reference/jobs', '.md'),
]
t('the manual contains commands', () => {
  assert.ok(manual.flatMap((path) => commandsIn(read(path))).length > 100)
})
for (const path of ['README.md', ...manual]) {
  t(path, async () => {
    const commands = commandsIn(read(path))
    for (const command of commands) {
      const [, name = '', ...words] = command.split(/\s+/)
      if (name === 'demo' || !/^[a-z]/.test(name)) continue
      const resolved = resolveCommand(commandTable, [name, ...words])
      assert.ok(resolved, `${path}: there is no command in: ${command}`)
      const { options } = await commandTable[resolved.name]!.load()
      const known = spellingsOf({ ...options, ...sharedOptions })
      const end = words.includes('--') ? words.indexOf('--') : words.length
      for (const word of words.slice(0, end)) {
        const option = /^--([a-z-]+)/.exec(word)?.[1]
        if (option === undefined) continue
        assert.ok(known.has(option), `${path}: there is no ${word} in: ${command}`)
      }
    }
  })
}

t('the scripts and the submit options in the user guide are valid', () => {
  const guide = read('docs/user/submit.md')
  const scripts = blocksOf(guide).filter((block) => block.startsWith('#!'))
  assert.equal(scripts.length, 4, 'array, GPU, MPI and conda')
  const options = guide.match(/(?<=`)--(?!tasks )[a-z-]+ [^`A-Z][^`]*(?=`)/g)!
  for (const script of [...scripts, ...options.map((option) => `#!/bin/sh\n#GRID ${option}\n`)]) {
    assert.ok(readDirectives(script).ok, script)
  }
})

t('gridnode help directives lists every option of a #GRID line', () => {
  const { text } = helpPages['directives']!
  for (const name of directiveNames) assert.match(text, new RegExp(`--${name}\\s`), name)
})

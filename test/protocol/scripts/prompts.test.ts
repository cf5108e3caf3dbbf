// What a template asks, and how answers come to the job: as options and variables, never as text of
// the script.

import { readDirectives } from '../../../protocol/scripts/directives.ts'
import { formatDirectiveError } from '../../../protocol/scripts/options/parser-state.ts'
import {
  promptErrors,
  promptsOf,
  templateFile,
  templateNames,
} from '../../../protocol/scripts/site-templates.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('templates that ask')
const script = `#!/bin/sh
#GRID --cores 8
#GRID-ASK cores "How many cores?" 4 1-64
#GRID-ASK MODEL 'Which model?' "small one" "small one,$(id)"
#GRID-ASK STEPS "How many?"
./run "$MODEL"
#GRID-ASK LATE "?"
`

t('without answers the defaults count, and the script is handed in as it is', () => {
  const { options, lines } = assert.accepted(readDirectives(script))
  assert.equal(
    [options.cores, options.environment, lines.cores],
    [4, [{ name: 'MODEL', value: 'small one' }], 3],
  )
  assert.equal(
    promptsOf(script).map(({ name, isVariable }) => [name, isVariable]),
    [
      ['cores', false],
      ['MODEL', true],
      ['STEPS', true],
    ],
  )
})

t('answers that were not asked for are told of, the last one counts', () => {
  const env = (value: string) => ({ name: 'env', value })
  const wrong = promptErrors(promptsOf(script), [
    { name: 'cores', value: '65' },
    env('MODEL=huge'),
    env('MODEL=$(id)'),
    env('STEPS='),
  ])
  assert.equal(wrong, { cores: "expected an integer from 1 to 64, got '65'" })
  assert.match(
    promptErrors(promptsOf(script), [env('MODEL=x')])['MODEL']!,
    'one of small one, $(id)',
  )
})

t('a line that cannot be read is a fault with its number', () => {
  for (const [line, words] of [
    ['cores', 'NAME "PROMPT"'],
    ['cores "?" 1 1-4 more', 'NAME "PROMPT"'],
    ['steps "?"', "such as STEPS, got 'steps'"],
    ['in "?"', 'expected an option'],
    ['cores "?" 9 1-4', 'invalid default: expected an integer from 1 to 4'],
    ['A "?', 'quote'],
    ['cores "?" many', 'many'],
  ]) {
    const { faults } = assert.refused(
      readDirectives(`#!/bin/sh\n#GRID-ASK ${line}\n`),
      'bad_script',
    )
    assert.match(faults.map(formatDirectiveError).join(), words!)
    assert.equal(faults[0]?.line, 2)
  }
})

t('names are plain words', () => {
  assert.equal(
    [templateFile('blast-2.1'), templateFile('../x'), templateFile('.x')],
    ['blast-2.1.sh', undefined, undefined],
  )
  assert.equal(templateNames(['b.sh', 'README', 'a.sh', '.c.sh', 'd .sh']), ['a', 'b'])
})

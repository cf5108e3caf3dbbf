// Tests the prompts of a template. Their values reach the job as options and variables, and never
// as script text.

import { readDirectives } from '../../../protocol/scripts/directives.ts'
import { formatDirectiveError } from '../../../protocol/scripts/options/parser-state.ts'
import {
  promptErrors,
  promptsOf,
  templateFile,
  templateNames,
} from '../../../protocol/scripts/site-templates.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('#GRID-ASK prompts in job templates')
const script = `#!/bin/sh
#GRID --cores 8
#GRID-ASK cores "How many cores?" 4 1-64
#GRID-ASK MODEL 'Which model?' "small one" "small one,$(id)"
#GRID-ASK STEPS "How many?"
./run "$MODEL"
#GRID-ASK LATE "?"
`

t('a prompt without a supplied value sets its option or variable to the default', () => {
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

t('invalid values are reported, and the last value for a prompt applies', () => {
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

t('a malformed prompt is an error with its line number', () => {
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

t('a template name cannot be a path or start with a dot', () => {
  assert.equal(
    [templateFile('blast-2.1'), templateFile('../x'), templateFile('.x')],
    ['blast-2.1.sh', undefined, undefined],
  )
  assert.equal(templateNames(['b.sh', 'README', 'a.sh', '.c.sh', 'd .sh']), ['a', 'b'])
})

// Tests the standard names of reason codes and site attributes.

import { reasonsHelp } from '../../../cli/jobs/why-reasons.ts'
import { renamedReasons } from '../../../protocol/base/standard-names.ts'
import { compileRequirement, valuesNamed } from '../../../protocol/rules/jobs/requirements.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('standard names')

t('expressions accept both names of an attribute that sites publish under the released one', () => {
  const site = { memory_kept_by: 'cgroups', licences: { solver: 2 }, abilities: ['licences'] }
  for (const [text, expected] of [
    ['memory_enforcement == "cgroups" && memory_kept_by == "cgroups"', true],
    ['licenses["solver"] == 2 && licences["solver"] == 2', true], // verbatim
    ['"licenses" in capabilities && "licences" in abilities', true], // verbatim
    ['"gpus" in capabilities || memory_enforcement == "none"', false],
  ] as const) {
    assert.equal(assert.accepted(assert.accepted(compileRequirement(text))(site)), expected, text)
  }
  assert.equal(valuesNamed('memory_enforcement == "none"', site), 'memory_enforcement = cgroups')
})

t('the help lists reasons by their standard names', () => {
  assert.match(reasonsHelp(), /^ {2}too_expensive +the bid exceeds/m)
  for (const code of renamedReasons.keys()) assert.ok(!reasonsHelp().includes(code), code)
})

// Tests the text that copy-back gives to the symbolic links among a task's results.

import { withActualTargets } from '../../../cli/results/link-targets.ts'
import type { ManifestLink } from '../../../protocol/rules/jobs/file-attributes.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the targets of returned links')

function textOf(link: Omit<ManifestLink, 'path'>, input?: string): string {
  const given = input === undefined ? [] : [{ path: 'd/l', target: input }]
  return withActualTargets([{ path: 'd/l', ...link }], { root: '/p/run', given })[0]!.target
}

t('[HOST-17] an absolute target stays as written, unless a job could redirect it', () => {
  for (const actualTarget of ['/p/run/x', '/p/run/.//x/', '/p/run/../run/x', '/p/run/d/../x'])
    assert.equal(textOf({ target: '../x', actualTarget }), actualTarget)
  const actualTarget = '/p/run/other/../x'
  assert.equal(textOf({ target: '../x', actualTarget }), '../x')
  assert.equal(textOf({ target: '../x', actualTarget }, actualTarget), actualTarget)
})

t('[HOST-17] an input becomes relative only if the task has changed it', () => {
  assert.equal(textOf({ target: '../x' }, '/p/run/x'), '/p/run/x')
  assert.equal(textOf({ target: '../x', modifiedEpochUs: 1e15 }, '/p/run/x'), '../x')
  assert.equal(textOf({ target: '../y' }, '/p/run/x'), '../y')
})

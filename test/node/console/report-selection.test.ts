// The command below the usage report selects what the page requests.

import { reportCommand } from '../../../node/console/page/accounting/commands.ts'
import { reportSelection } from '../../../node/console/page/accounting/report-selection.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('selection of the usage report')

function options(query: string, role: object = {}): string {
  const who = { user: 'ada', isAdmin: false, seesOthers: true, ...role }
  const selection = reportSelection(new URLSearchParams(query), who, ['physics'])
  return reportCommand(selection).replace('gridnode billing report ', '')
}

t('the report of a project includes its other members, unless the site hides them', () => {
  assert.equal(options('by=user&project=Physics'), '--by user --project Physics')
  assert.equal(options('project=physics&user=bob'), '--user bob --project physics')
  assert.equal(options('project=physics', { seesOthers: false }), '--project physics --user ada')
})

t('other reports include other users only for an administrator', () => {
  assert.equal(options('project=chess'), '--project chess --user ada')
  assert.equal(options('user=bob&for=here'), '--user ada')
  assert.equal(options('user=bob&for=here', { isAdmin: true }), '--for here --user bob')
})

// Tests where the console's search box navigates.

import { searchTarget } from '../../../node/console/page/shared/search-target.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('console search box')

t('a search opens the matching page, job id or site, and otherwise filters jobs by name', () => {
  const pages = ['jobs', 'submit', 'sites', 'money']
  const to = (typed: string): string => searchTarget(typed, pages).path
  assert.equal(['Money', 'site', '3db7', 'birch.example', 'sweep'].map(to), [
    'money',
    'sites',
    'jobs/3db7',
    'sites/birch.example',
    'jobs',
  ])
  assert.equal(searchTarget('usage', pages, [['Usage', 'money']]).path, 'money', 'by title')
  assert.equal(searchTarget('Sweep', pages).like, 'Sweep')
  assert.equal(
    searchTarget('site', ['site', 'sites']).path,
    'site',
    'an administrator has both pages',
  )
  assert.equal(
    searchTarget('birch', ['sites', 'ledger']).path,
    'sites/birch',
    'auditors have no jobs',
  )
})

// Tests the pages of the directory: together they cover all sites, and each has a bounded size.

import type { SiteName } from '../../../../protocol/base/ids.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { draft } from '../../../../protocol/base/tables.ts'
import {
  enterRoster,
  everySite,
  membersDigest,
  namesOn,
  nextUp,
  openRoster,
  pageOf,
  rosterOf,
  type Page,
} from '../../../../protocol/machine/links/directory.ts'
import type { CoreTables } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('paging of the site directory')

function isOn({ after, until }: Page, site: string): boolean {
  return (after === '' || site > after) && (until === '' || site <= until)
}

function withMembers(count: number): ReturnType<typeof draft<CoreTables>> {
  const view = draft<CoreTables>(new Map())
  for (let at = 0; at < count; at++) {
    const site = `site-${(at * 7_919) % 10_007}.example` as SiteName
    view.put('members', site, { site, genesis: '', policy: '', addresses: [], renewals: [] })
  }
  return view
}

t(
  '[DIRECTORY-4] if all members fit on one page, every page number returns the whole directory',
  () => {
    for (const count of [0, 1, 2, limits.sitesPerPage]) {
      for (const number of [0, 1, 77]) assert.equal(pageOf(withMembers(count), number), everySite)
    }
  },
)

t(
  '[DIRECTORY-4] a large directory is split into bounded pages, with each site on exactly one page',
  () => {
    for (const count of [limits.sitesPerPage + 1, 2 * limits.sitesPerPage, 150, 1_000]) {
      const view = withMembers(count)
      const pages = Math.ceil(count / limits.sitesPerPage)
      const names = [...view.entries('members')].map(([site]) => site)
      for (const first of [0, 1, 5 * pages + 1]) {
        const round = Array.from({ length: pages }, (_, at) => pageOf(view, first + at))
        for (const name of [...names, 'a', 'site-5000.exampl', 'zz.example']) {
          assert.equal(round.filter((page) => isOn(page, name)).length, 1, name)
        }
        for (const page of round) {
          assert.ok(names.filter((name) => isOn(page, name)).length <= limits.sitesPerPage)
        }
      }
    }
  },
)

t('the cached member list stays sorted and matches the member table as sites join', () => {
  const [kept, read] = [withMembers(100), withMembers(100)]
  openRoster(kept)
  for (const site of ['a', 'site-5.example', 'site-50.example', 'zz'] as SiteName[]) {
    for (const view of [kept, read]) {
      view.put('members', site, {} as CoreTables['members'])
      enterRoster(view, site)
    }
    assert.equal(rosterOf(kept), rosterOf(read))
  }
  assert.equal(rosterOf(kept).length, 104)
  const page = { after: 'site-5.example', until: 'site-5000.exampl' }
  assert.equal(
    namesOn(kept, page),
    rosterOf(kept).filter((name) => isOn(page, name)),
  )
  assert.equal(namesOn(kept, { after: 'zz', until: 'a' }), [])
})

t('[DIRECTORY-2] directory exchanges rotate through all connected peers', () => {
  const view = withMembers(100)
  openRoster(view)
  assert.equal(
    nextUp(view, '', () => true),
    undefined,
  )
  const up = rosterOf(view).filter((_, at) => at % 7 === 3)
  for (const site of up) view.put('links', site, {} as CoreTables['links'])
  const asked: string[] = []
  for (const _ of [...up, ...up]) {
    asked.push(nextUp(view, asked.at(-1) ?? 'site-5', () => true)!)
  }
  for (const site of up) assert.equal(asked.filter((name) => name === site).length, 2)
})

t("a page's digest depends only on the members listed on that page", () => {
  const view = withMembers(0)
  const member = (site: string, statement: string): void => {
    view.put('members', site, {} as CoreTables['members'])
    view.put('ledgerMembers', site, {
      genesis: 'g',
      epoch: 1,
      root: 'r',
      keys: { statement },
      retired: [],
    } as unknown as CoreTables['ledgerMembers'])
  }
  for (const site of ['a.example', 'b.example', 'c.example']) member(site, 'k')
  const page = { after: 'a.example', until: 'b.example' }
  const [before, all] = [membersDigest(view, page), membersDigest(view, everySite)]
  member('c.example', 'other')
  assert.equal(membersDigest(view, page), before)
  assert.ok(membersDigest(view, everySite) !== all)
  member('b.example', 'other')
  assert.ok(membersDigest(view, page) !== before)
})

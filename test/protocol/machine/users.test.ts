// Tests that a browser's key belongs to its user for a limited time, and is then deleted [NAME-6].

import { isKeyOf, speaksFor } from '../../../protocol/machine/home/users/users.ts'
import { assert, suite } from '../../harness.ts'
import { federation, dispatch, view } from './pair.ts'

const t = suite('user keys')
const [own, browser] = ['a'.repeat(64), 'b'.repeat(64)]
const hourMs = 3_600_000

t('a browser key acts for its user until it expires', () => {
  const [world, site] = federation(1)
  const person = { user: 'ada', account: -1, about: '' }
  const prove = (key: string, hours: number): void => {
    const untilEpochMs = world.nowMs + hours * hourMs
    dispatch(world, site!, {
      kind: 'keyProven',
      approvedBy: undefined,
      request: 'r',
      key,
      proven:
        hours === 0 ? { ...person, how: 'bound' } : { ...person, how: 'browser', untilEpochMs },
    })
  }
  const wait = (hours: number): void => {
    world.nowMs += hours * hourMs
    dispatch(world, site!, { kind: 'woken' })
  }
  prove(own, 0)
  prove(browser, 12)
  assert.ok(speaksFor(view(site!), browser, own))
  wait(11)
  // A new login link authorizes it again.
  prove(browser, 12)
  wait(11)
  assert.ok(speaksFor(view(site!), browser, own))
  wait(2)
  assert.equal(site!.tables.get('keys')?.has(browser), false, 'the record of the key is deleted')
  assert.ok(site!.tables.get('keys')?.has(own))
})

t(
  '[NAME-5] a login with a known user name but a new uid is refused until the old user is removed',
  () => {
    const [world, site] = federation(1)
    const prove = (key: string, account: number): string =>
      JSON.stringify(
        dispatch(world, site!, {
          kind: 'keyProven',
          approvedBy: undefined,
          request: 'r',
          key,
          proven: { user: 'ada', account, about: '', how: 'login' },
        }),
      )
    assert.match(prove(own, 1_004), 'done')
    assert.match(
      prove(browser, 2_311),
      'the uid of ada changed from 1004 to 2311; an administrator can run gridnode users remove ada',
    )
    dispatch(world, site!, { kind: 'userRemoved', request: 'f', user: 'ada' })
    assert.match(prove(browser, 2_311), 'done')
    assert.match(prove(own, 2_311), 'was revoked')
    assert.equal(
      speaksFor(view(site!), browser, own),
      false,
      'the new ada has no access to the jobs of the old ada',
    )
  },
)

t('a browser key that belongs to one user is refused for a second user [NAME-4]', () => {
  const [world, site] = federation(1)
  const prove = (user: string): string => {
    const untilEpochMs = world.nowMs + hourMs
    const answers = dispatch(world, site!, {
      kind: 'keyProven',
      approvedBy: undefined,
      request: 'r',
      key: browser,
      proven: { user, account: -1, about: '', how: 'browser', untilEpochMs },
    })
    return JSON.stringify(answers)
  }
  assert.match(prove('ada'), 'done')
  assert.match(prove('bob'), 'other_person')
  assert.ok(isKeyOf(view(site!), browser, 'ada'))
})

// Tokens and remote logins in the state machine: scopes, budgets, limits, expiry and vouch notes.

import { jobSummary } from '../../../node/views/jobs/job-view.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { purgeJob } from '../../../protocol/machine/home/archive/purge.ts'
import { tokenBalance } from '../../../protocol/machine/home/users/token-budgets.ts'
import { addToken, tokenJobsOpenMax } from '../../../protocol/machine/home/users/tokens.ts'
import { isKeyOf, mayControl, speaksFor } from '../../../protocol/machine/home/users/users.ts'
import { vouchesFor } from '../../../protocol/machine/home/users/vouches.ts'
import type { NewToken } from '../../../protocol/machine/model/user-records.ts'
import { userSignerName, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { isVouchedFor, signVouch } from '../../../protocol/rules/jobs/users/vouch.ts'
import { assert, suite } from '../../harness.ts'
import { tokens } from '../../sim/actors/tokens.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { keyFor } from '../../sim/site/identity.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  pass,
  restart,
  runAll,
  runOpen,
  takeAll,
  view,
  within,
} from './pair.ts'

const t = suite('access tokens and remote logins')
const dayMs = 86_400_000
const user = 'ada'
const [portal, first, second] = tokens.map(({ key }) => key) as [string, string, string]
const keyOf = (name: string): string => toHex(keyFor(name, 'user').publicKey)
const own = keyOf(user)

function open() {
  const [world, site, host] = federation(2)
  const home = site!
  const send = (event: Parameters<typeof dispatch>[2]): string => {
    const effects = dispatch(world, home, event)
    carry(world)
    return JSON.stringify(effects.filter(({ kind }) => kind === 'answer'))
  }
  const login = (key: string, days?: number): string =>
    send({
      kind: 'keyProven',
      approvedBy: undefined,
      request: 'r',
      key,
      proven: {
        user,
        account: -1,
        about: '',
        ...(days ? { how: 'remote', untilEpochMs: world.nowMs + days * dayMs } : { how: 'bound' }),
      },
    })
  login(own)
  let count = 0
  return {
    world,
    home,
    host: host!,
    send,
    login,
    add(key: string, change: Partial<NewToken> = {}): string | undefined {
      const limits = { scope: 'submit', budget: microcredits(10n ** 9n) } as const
      const token = { user, name: key, ...limits, untilEpochMs: world.nowMs + dayMs, ...change }
      return within(world, home, (turn) => addToken(turn, key, token))?.code
    },
    submit(key: string, change: Partial<JobDocument> = {}) {
      const nonce = String(count++).padStart(32, '0')
      const job = jobWith({ key, nonce, place: 'remote', inputs: '', inputs_bytes: 0, ...change })
      return { id: job.id, response: send({ kind: 'jobSubmitted', request: 'r', job }) }
    },
    revoke: (key: string) => send({ kind: 'keyRemoved', request: 'r', user, key }),
    wait(days: number): void {
      world.nowMs += days * dayMs
      dispatch(world, home, { kind: 'woken' })
    },
  }
}

/** The amount that one task reserves. */
const cap = ((site) => site.submit(own) && homeTranches(site.home)[0]!.cap)(open())

t("[TOKEN-2] a token's scope determines which jobs it can submit, read and control", () => {
  const { home, add, submit } = open()
  add(portal)
  add(first, { scope: 'read' })
  add(second, { scope: 'all' })
  add(keyOf('bob'), { scope: 'all', user: 'bob' })
  const rights = (key: string, owner: string): boolean[] =>
    [speaksFor, mayControl].map((has) => has(view(home), key, owner))
  assert.equal(rights(portal, portal), [true, true])
  assert.equal(rights(portal, own), [false, false])
  assert.equal(rights(first, own), [true, false])
  assert.equal(rights(second, own), [true, true])
  assert.equal(rights(own, portal), [true, true])
  assert.equal(rights(keyOf('bob'), own), [false, false])
  assert.match(submit(first).response, 'token_scope')
  assert.match(submit(portal, { user: 'bob' }).response, 'belongs to ada, not bob')
})

t(
  "[TOKEN-3] a job waits while other jobs reserve its token's budget, and is rejected if the budget is spent",
  () => {
    const { world, home, host, add, submit } = open()
    add(portal, { budget: cap })
    const [placed, waiting] = [submit(portal), submit(portal, { start_within_seconds: 60 })]
    pass(world, 120_000)
    assert.equal(
      homeTranches(home).map(({ job }) => job),
      [placed.id],
    )
    assert.match(view(home).get('jobs', waiting.id)!.note, /budget of token .* is reserved/)
    runAll(world, host)
    takeAll(world, home)
    pass(world, 180_000)
    assert.match(JSON.stringify(view(home).get('jobs', waiting.id)!.state), 'expired')
    assert.match(submit(portal).response, /over_allowance.*token alter \w+ --budget/)
    const { spent } = view(home).get('jobs', placed.id)!
    assert.ok(spent > 0n)
    within(world, home, (turn) => purgeJob(turn, turn.view.get('jobs', placed.id)!))
    assert.equal(view(home).get('jobs', placed.id), undefined)
    const before = tokenBalance(view(home), portal)!
    restart(world, home)
    assert.equal([before.left, tokenBalance(view(home), portal)], [cap - spent, before])
  },
)

t(
  "[AWARD-10] an array that exhausts a token's or parent job's budget names it, and closes its contracts",
  () => {
    for (const isChild of [false, true]) {
      const { world, home, host, add, submit } = open()
      const parent = isChild ? submit(own, { hold: 1 }).id : undefined
      add(portal, { name: 'z', budget: cap, ...(parent && { parent }) })
      const name = parent ? `the --may-submit budget of job ${parent}` : 'the budget of token z'
      const { id } = submit(portal, { tasks: '1-4', array: 1 })
      const summary = () => jobSummary(home.tables, view(home).get('jobs', id)!)
      assert.equal(summary().wait, { reason: 'budget' })
      assert.match(summary().note, `3 waiting for ${name}`)
      const other = submit(portal).id
      assert.equal(view(home).get('jobs', other)!.wait, { reason: 'budget' })
      runAll(world, host)
      takeAll(world, home)
      pass(world, 1_000)
      const { tasks, wait, note } = summary()
      assert.equal([tasks.done, wait?.reason, wait?.obstacle?.isShared], [1, 'budget', true])
      assert.match(note, name)
      assert.equal(
        [...view(home).entries('homeContracts')].filter(([, one]) => one.open),
        [],
      )
    }
  },
)

t(
  "[TOKEN-6] a renewed token inherits the old token's jobs and spending, even after the old one is purged",
  () => {
    const { world, home, host, add, submit, revoke, wait } = open()
    const renew = (key: string, replaces: string, change: Partial<NewToken> = {}) =>
      add(key, { name: portal, replaces, untilEpochMs: world.nowMs + 100 * dayMs, ...change })
    add(portal)
    assert.equal(renew(first, portal), undefined)
    const { id } = submit(first)
    assert.equal(
      [
        renew(second, first, { budget: microcredits(cap - 1n) }),
        renew(second, first, { user: 'bob' }),
        renew(second, portal),
      ],
      ['state', 'not_found', 'token_exists'],
    )
    assert.equal(renew(second, first, { budget: cap }), undefined)
    assert.match(submit(first).response, 'token_ended')
    assert.equal(
      [first, own].map((key) => mayControl(view(home), second, key)),
      [true, false],
    )
    assert.equal(
      [first, second].map((key) => tokenBalance(view(home), key)!.left),
      [0n, 0n],
    )
    runAll(world, host)
    takeAll(world, home)
    const { spent } = view(home).get('jobs', id)!
    within(world, home, (turn) => purgeJob(turn, turn.view.get('jobs', id)!))
    wait(31)
    assert.equal(
      [portal, first].map((key) => view(home).get('keys', key) !== undefined),
      [true, false],
    )
    assert.equal([spent > 0n, tokenBalance(view(home), second)!.spent], [true, spent])
    restart(world, home)
    assert.equal(tokenBalance(view(home), second)!.spent, spent)
    revoke(second)
    add(keyOf('unrelated'), { name: portal })
    assert.equal(speaksFor(view(home), keyOf('unrelated'), second), false)
    for (const days of [32, 2]) wait(days)
    assert.equal(
      [view(home).get('keys', portal), [...view(home).entries('tokenUse')]],
      [undefined, []],
    )
  },
)

t(
  '[TOKEN-7] tasks wait until a spent token budget is raised, and expire if the token is revoked',
  () => {
    const { world, home, host, add, submit, send, revoke } = open()
    const limit = (budget: bigint): string =>
      send({
        kind: 'tokenBudgetChanged',
        request: 'r',
        key: first,
        budget: microcredits(budget),
        approvedBy: own,
      })
    add(portal, { budget: cap })
    const ids = [submit(portal, { tasks: '1-3', array: 1 }).id, submit(portal).id]
    const jobs = () => ids.map((id) => view(home).get('jobs', id)!)
    const finish = (): void => {
      runOpen(world, host)
      takeAll(world, home)
      pass(world, 120_000)
    }
    add(first, { name: portal, replaces: portal, budget: cap })
    finish()
    assert.equal(
      jobs().map(({ state, done }) => [state.kind, done]),
      [
        ['open', 1],
        ['open', 0],
      ],
    )
    const { spent } = tokenBalance(view(home), first)!
    assert.match(limit(spent - 1n), 'already spent or reserved')
    limit(spent + cap)
    pass(world, 1_000)
    assert.equal(tokenBalance(view(home), first)!.held, cap)
    finish()
    revoke(first)
    pass(world, 3_000)
    for (const { state, note } of jobs()) {
      assert.match(`${JSON.stringify(state)} ${note}`, /expired.* left, and the token has ended/)
    }
    assert.match(limit(10n * cap), 'not_found')
  },
)

t("tokens issued for one parent job share a budget and can control each other's jobs", () => {
  const { home, add, submit } = open()
  const shared = { parent: submit(own, { hold: 1 }).id, budget: cap, name: 'task' }
  assert.equal([add(first, shared), add(second, shared)], [undefined, undefined])
  add(portal, { ...shared, parent: 'bbbbbbbbbbbb' as JobId })
  submit(first)
  submit(second)
  assert.equal(homeTranches(home).length, 1)
  assert.equal(
    [second, portal].map((key) => mayControl(view(home), key, first)),
    [true, false],
  )
})

t(
  "[TOKEN-3] tokens beyond a user's limit, and active jobs beyond a token's limit, are rejected",
  () => {
    const { world, home, add, submit } = open()
    add(portal)
    assert.equal([add(first, { name: portal }), add(own)], ['token_exists', 'not_yours'])
    const codes = Array.from({ length: 64 }, (_, at) => add(String(at).padStart(64, '0')))
    assert.equal(codes.slice(-2), [undefined, 'too_many_keys'])
    const use = { spent: 0n, held: 0n, openJobs: tokenJobsOpenMax - 1, jobs: tokenJobsOpenMax - 1 }
    within(world, home, ({ view }) => view.put('tokenUse', portal, use))
    assert.match(submit(portal).response, 'submitted')
    assert.match(submit(portal).response, 'limit of 1000 active jobs')
  },
)

t(
  '[TOKEN-4] a revoked token cannot be reactivated, and its record is retained while it has jobs',
  () => {
    const { home, add, submit, login, revoke, wait } = open()
    add(portal)
    add(first, { scope: 'all' })
    // Only the keys of users have the state `good`.
    assert.equal(
      [view(home).get('keys', portal)!.state, isKeyOf(view(home), portal, user)],
      ['removed', false],
    )
    const { id } = submit(portal, { hold: 1 })
    revoke(portal)
    assert.match(submit(portal).response, 'token_ended')
    assert.match(login(portal, 1), 'cannot become a login')
    assert.equal(view(home).get('jobs', id)!.state.kind, 'open')
    wait(2)
    assert.equal(speaksFor(view(home), first, own), false)
    wait(30)
    assert.equal(view(home).get('keys', first), undefined)
    assert.ok(mayControl(view(home), own, portal))
  },
)

t(
  "[NAME-9] removing a user revokes the user's tokens, and erasing the user deletes the token names",
  () => {
    const { home, add, submit, send } = open()
    add(portal, { name: 'secret-project' })
    send({ kind: 'userRemoved', request: 'r', user })
    assert.match(submit(portal).response, 'token_ended')
    send({ kind: 'userErased', request: 'r', user, pseudonym: 'erased-1' })
    assert.ok(!/secret-project|"ada"/.test(JSON.stringify([...view(home).entries('keys')])))
  },
)

t('[LOGIN-1] an expired login can be renewed, and a revoked one cannot', () => {
  const { home, login, submit, revoke, wait } = open()
  login(portal, 1)
  submit(portal, { hold: 1 })
  wait(2)
  assert.equal(isKeyOf(view(home), portal, user), false)
  assert.match(login(portal, 1), 'done')
  revoke(portal)
  wait(2)
  assert.match(login(portal, 1), 'key_removed')
})

t(
  '[LOGIN-4] a key can act for another through at most three one-way delegations, none of them revoked',
  () => {
    const { world, home, login, send, revoke } = open()
    const names = [user, 'b', 'c', 'd', 'e']
    const until_ms = world.nowMs + dayMs
    const notes = names.slice(1).map((name, at) => {
      const [from, to] = [keyOf(names[at]!), keyOf(name)]
      const signer = { name: userSignerName(user), key: keyFor(names[at]!, 'user') }
      const note = signVouch({ user, home: home.name, from, to, until_ms }, signer)
      login(to, 2)
      send({
        kind: 'keysVouched',
        request: 'r',
        user,
        vouches: [{ from, to, note, untilEpochMs: until_ms }],
      })
      return note
    })
    const chainTo = (name: string, now = world.nowMs) =>
      vouchesFor(view(home), keyOf(name), own, now)
    const three = notes.slice(0, 3)
    assert.equal([chainTo(user), chainTo('d'), chainTo('e')], [[], three, undefined])
    assert.equal(chainTo('d', until_ms), undefined)
    assert.equal(vouchesFor(view(home), own, keyOf('b'), world.nowMs), undefined)
    const chain = { from: own, to: keyOf('d'), user, home: home.name, nowMs: world.nowMs }
    assert.ok(isVouchedFor(three, chain))
    for (const change of [
      { nowMs: until_ms },
      { user: 'bob' },
      { from: keyOf('b') },
      { to: own },
      { home: 'x.example' as never },
    ]) {
      assert.equal(isVouchedFor(three, { ...chain, ...change }), false)
    }
    assert.equal(isVouchedFor(notes, { ...chain, to: keyOf('e') }), false)
    revoke(keyOf('c'))
    assert.equal(
      [chainTo('b'), chainTo('c'), chainTo('d')],
      [notes.slice(0, 1), undefined, undefined],
    )
  },
)

t(
  '[LOGIN-5] a key from browser sign-on cannot approve a new key, even if its user has a Unix account',
  () => {
    const { world, send } = open()
    const prove = (key: string, fields: object, approvedBy?: string): string => {
      const proven = { user, account: -1, about: '', how: 'bound', ...fields } as const
      return send({ kind: 'keyProven', request: 'r', key, proven, approvedBy })
    }
    const limited = { account: 1_000, untilEpochMs: world.nowMs + dayMs }
    prove(first, { ...limited, how: 'browser', signedOn: 1 })
    prove(second, { ...limited, how: 'remote' })
    assert.match(prove(portal, { ssh: 'key' }, first), 'a browser cannot add')
    assert.match(prove(portal, { ssh: 'key' }, second), 'done')
  },
)

t('[TOKEN-3] a revoked key cannot add, renew or alter a token', () => {
  const { world, home, send, revoke } = open()
  const limits = { scope: 'all', budget: cap, untilEpochMs: world.nowMs + dayMs } as const
  const add = (key: string, change: Partial<NewToken> = {}): string => {
    const token = { user, name: key, ...limits, ...change }
    return send({ kind: 'tokenAdded', request: 'r', key, token, approvedBy: own })
  }
  assert.match(add(first), 'done')
  revoke(own)
  const before = view(home).get('keys', first)
  assert.match(add(second), 'key_removed')
  assert.match(add(second, { name: first, replaces: first }), 'key_removed')
  const change = { request: 'r', key: first, budget: microcredits(2n * cap), approvedBy: own }
  assert.match(send({ kind: 'tokenBudgetChanged', ...change }), 'key_removed')
  assert.equal([view(home).get('keys', first), view(home).get('keys', second)], [before, undefined])
})

t(
  '[CHILD-2] purged child jobs still count against the shared budget while another child is active',
  () => {
    const { world, home, host, add, submit, send, revoke, wait } = open()
    const shared = { parent: submit(own, { hold: 1 }).id, budget: cap, name: 'task' }
    for (const key of [first, second]) add(key, shared)
    submit(second, { hold: 1 })
    const { id } = submit(first)
    runAll(world, host)
    takeAll(world, home)
    pass(world, 180_000)
    send({ kind: 'cancelRequested', request: 'r', job: shared.parent })
    within(world, home, (turn) => purgeJob(turn, turn.view.get('jobs', id)!))
    const { left } = tokenBalance(view(home), second)!
    revoke(first)
    wait(2)
    assert.equal([left < cap, tokenBalance(view(home), second)!.left], [true, left])
  },
)

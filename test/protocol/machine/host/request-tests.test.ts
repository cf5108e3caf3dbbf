// Tests that a host has its scheduler test new requests before it bids, within a budget.

import type { Effect } from '../../../../protocol/machine/model/effects.ts'
import type { RequestVerdict } from '../../../../protocol/machine/model/request-records.ts'
import { defaultTerms } from '../../../../protocol/rules/jobs/users/billing-rules.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import {
  capacity,
  carry,
  dispatch,
  federation,
  hostTranches,
  pass,
  submitJob,
  view,
} from '../pair.ts'
import { responseTo } from './calls.ts'

const t = suite('tests of requests before a bid')
const accepted = { kind: 'accepted' } as const
const tooShort = { kind: 'rejected', words: 'ask for 15 minutes' } as const
type Test = Extract<Effect, { kind: 'testRequest' }>

function three(terms: NonNullable<Parameters<typeof federation>[1]>[number] = {}) {
  const [world, home, host, other] = federation(3, [{}, terms])
  dispatch(world, host!, { kind: 'capacityObserved', capacity: capacity({ testsRequests: true }) })
  carry(world)
  const tests = (): Test[] => host!.effects.splice(0).filter((one) => one.kind === 'testRequest')
  return {
    world,
    home: home!,
    host: host!,
    other: other!,
    tests,
    call(walltime_seconds: number, from = home!): string {
      const response = responseTo(world, [from, host!], { walltime_seconds })
      if (response?.kind === 'refusal') return `${response.reason}: ${response.detail}`
      return response?.kind ?? 'waits'
    },
    /** Completes the open tests, and returns the number of responses that this causes. */
    complete(verdict: RequestVerdict, open = tests()): number {
      for (const { test } of open) {
        dispatch(world, host!, { kind: 'requestTested', test, verdict, commands: 1 })
      }
      return host!.out.filter(({ message }) => message.kind === 'answer').length
    },
  }
}

t('[BID-15] calls share one test, whose verdict lasts until it expires or a reload', () => {
  const { world, host, call, tests, complete } = three()
  assert.equal([call(300), call(300)], ['waits', 'waits'])
  const first = tests()
  assert.equal([first.length, complete(tooShort, first)], [1, 2])
  carry(world)
  assert.equal([call(300), tests()], ['ability: rejected: ask for 15 minutes', []])
  pass(world, 5 * 60_000)
  assert.equal([call(300), complete(accepted)], ['waits', 1])
  carry(world)
  assert.equal(call(300), 'bid')
  assert.equal(call(400), 'waits')
  const outdated = tests()
  dispatch(world, host, { kind: 'configured' })
  complete(tooShort, outdated)
  carry(world)
  assert.equal([call(300), call(400)], ['waits', 'waits'])
})

t('[BID-15] the host bids within the window if a test is slow or has no verdict', () => {
  const { world, host, call, complete, tests } = three()
  call(300)
  const slow = tests()
  const before = view(host).get('counters', 'bids_made') ?? 0
  pass(world, 500)
  assert.equal(view(host).get('counters', 'bids_made'), before + 1)
  complete({ kind: 'unknown' }, slow)
  assert.equal(call(300), 'bid')
})

t('[BID-15] a home that has used its share gets untested bids, and others still get tests', () => {
  const { world, other, call, tests, complete } = three()
  const flood = (from: number): number => {
    let started = 0
    for (let at = 0; at < 80; at++) {
      call(from + at)
      const open = tests()
      started += open.length
      complete(tooShort, open)
      carry(world)
    }
    return started
  }
  assert.equal([flood(100), call(900), call(900, other)], [60, 'bid', 'waits'])
  complete(accepted)
  pass(world, 6 * 60_000)
  assert.equal(flood(1_000), 18)
  assert.match(call(100), /^ability/, 'an expired rejection applies until it can be tested')
})

t('[BID-15] a request is not tested under an account that the job would not use', () => {
  const billing = (account: string) => {
    const schedulerAccounts = [{ home: '*', user: '*', project: '*', account }]
    return { billing: { ...defaultTerms, usageFormat: 'ur', schedulerAccounts } as const }
  }
  assert.equal(three(billing('p-{project}')).call(300), 'bid')
  const { home, call, tests } = three(billing('h-{home}'))
  assert.equal([call(300), tests()[0]?.shape.chargeAccount], ['waits', `h-${home.name}`])
})

t('[BID-15] the home shows a rejection, and does not apply it to longer jobs', () => {
  const { world, home, host, complete } = three()
  const submit = (walltime_seconds: number) => {
    const job = jobWith({ sites: [host.name], inputs: '', inputs_bytes: 0, walltime_seconds })
    submitJob(world, home, job)
    return job.id
  }
  const short = submit(300)
  complete(tooShort)
  carry(world)
  const { note } = view(home).get('jobs', short)!
  assert.match(note, `1 site rejects the request`)
  assert.match(note, `(${host.name} rejected: ask for 15 minutes)`)
  assert.equal(view(home).get('siteStates', host.name)?.refusals ?? {}, {})
  submit(900)
  complete(accepted)
  carry(world)
  assert.equal(hostTranches(host).length, 1)
})

t('[BID-15] a rejected submission voids the verdict and causes another test', () => {
  const { world, home, host, complete, tests } = three()
  submitJob(world, home, jobWith({ sites: [host.name], inputs: '', inputs_bytes: 0 }))
  const before = tests()
  complete(accepted, before)
  carry(world)
  const tranche = hostTranches(host)[0]!.id
  dispatch(world, host, { kind: 'trancheStaged', tranche })
  dispatch(world, host, {
    kind: 'trancheSubmitRefused',
    tranche,
    refusal: 'tooLarge',
    detail: 'QOSMinNode',
  })
  const after = tests()
  assert.equal(
    after.map(({ test }) => test.key),
    [before[0]!.test.key],
  )
  complete({ ...tooShort, isGeneral: true }, after)
  assert.equal(view(host).get('requestTesting', 'own')?.fault?.words, tooShort.words)
})

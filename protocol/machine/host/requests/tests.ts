// Has the scheduler test a new shape of request before the host bids for it, lets the call wait for
// the verdict, and caches it [BID-15]. A test also renews the estimate of the wait [BID-16].
//
// Invariants: only a rejection prevents a bid. The number of scheduler commands does not grow with
// the number of calls, and one home can use only half of them.

import { clip } from '../../../base/clip.ts'
import type { SiteName } from '../../../base/ids.ts'
import { minuteMs } from '../../../base/units.ts'
import type { Announcement } from '../../../rules/market/announce.ts'
import { rejectionRefusal, type CallRefusal } from '../../../rules/market/bid.ts'
import { unknownWaitSeconds } from '../../../rules/market/queue-wait.ts'
import type { EventOf } from '../../model/events.ts'
import type {
  RequestShape,
  RequestTest,
  RequestTesting,
  RequestVerdict,
} from '../../model/request-records.ts'
import { count, setTimer, type Turn } from '../../model/turn.ts'
import { fitsIdleCores, needsEstimate } from './estimates.ts'
import { keyOf, sizeClassOf } from './shapes.ts'

/** After this time, the next call repeats the test. */
const freshMs: Readonly<Record<RequestVerdict['kind'], number>> = {
  accepted: 30 * minuteMs,
  rejected: 5 * minuteMs,
  unknown: minuteMs,
}
/** A rejection that could not be tested again still applies for this long. */
const retainedMs = 60 * minuteMs
/** Longer than the deadline of a test. */
const testMsMax = minuteMs
const waitMsMax = 5_000
const testsMax = 2_000
const waitingMax = { all: 200, home: 50 } as const
/** The budget is one command per interval, after a burst that takes `burstMs` to earn. */
const intervalMs = { all: 10_000, home: 20_000 } as const
const burstMs = 20 * minuteMs
const allHomes = '*'
const timer = 'request/own'

export function testingOf({ view }: Pick<Turn, 'view'>): RequestTesting {
  return view.get('requestTesting', 'own') ?? { waiting: [], paidUntil: {}, accepted: [] }
}

export function changeTesting(turn: Turn, fields: Partial<RequestTesting>): void {
  turn.view.put('requestTesting', 'own', { ...testingOf(turn), ...fields })
}

/** Also false if the clock has been set back. */
function isWithin({ now }: Turn, sinceEpochMs: number | undefined, durationMs: number): boolean {
  return sinceEpochMs !== undefined && sinceEpochMs <= now && now < sinceEpochMs + durationMs
}

export function canTest({ view }: Turn): boolean {
  return view.get('capacity', 'own')?.testsRequests === true
}

/** Returns whether the call waits. `takeTestedCalls` then returns it after the test or the timer. */
export function awaitTest(turn: Turn, call: Announcement, shape: RequestShape): boolean {
  const { view, now, self } = turn
  const key = keyOf(shape)
  const known = view.get('requestTests', key)
  const isJudged = known?.verdict && isWithin(turn, known.epochMs, freshMs[known.verdict.kind])
  if (isJudged && !(known.verdict.kind === 'accepted' && needsEstimate(turn, shape))) return false
  if (!isWithin(turn, known?.startedEpochMs, testMsMax)) {
    // Estimates leave half of the burst to new shapes.
    if (!hasBudget(turn, call.home, isJudged ? burstMs / 2 : burstMs)) {
      count(turn, 'request_tests_skipped')
      return false
    }
    startTest(turn, call.home, shape)
  }
  const { waiting } = testingOf(turn)
  const own = waiting.filter((one) => one.call.home === call.home)
  if (own.some((one) => one.call.auction === call.auction)) return true
  if (waiting.length >= waitingMax.all || own.length >= waitingMax.home) return false
  // A pricing program may take another half of the window.
  const parts = self.market.bidderFails === undefined ? 2 : 3
  const dueEpochMs = now + Math.min(waitMsMax, Math.ceil(call.window_ms / parts))
  setWaiting(turn, [...waiting, { call, key, dueEpochMs }])
  return true
}

function setWaiting(turn: Turn, waiting: RequestTesting['waiting']): void {
  changeTesting(turn, { waiting })
  const dues = waiting.map(({ dueEpochMs }) => dueEpochMs)
  setTimer(turn, timer, dues.length > 0 ? Math.min(...dues) : undefined)
}

/** Returns the calls whose test has completed or whose time is up. */
export function takeTestedCalls(turn: Turn): readonly Announcement[] {
  const { waiting } = testingOf(turn)
  const left = waiting.filter(
    ({ key, dueEpochMs }) =>
      dueEpochMs > turn.now && turn.view.get('requestTests', key)?.startedEpochMs !== undefined,
  )
  setWaiting(turn, left)
  return waiting.filter((one) => !left.includes(one)).map(({ call }) => call)
}

export function whyRejected(turn: Turn, shape: RequestShape): CallRefusal | undefined {
  const known = turn.view.get('requestTests', keyOf(shape))
  return known?.verdict?.kind === 'rejected' && isWithin(turn, known.epochMs, retainedMs)
    ? rejectionRefusal(known.verdict.words)
    : undefined
}

function startTest(turn: Turn, home: SiteName, shape: RequestShape): void {
  const [key, startedEpochMs] = [keyOf(shape), turn.now]
  store(turn, key, { epochMs: 0, ...turn.view.get('requestTests', key), startedEpochMs, shape })
  spend(turn, home, 1)
  count(turn, 'request_tests')
  turn.effects.push({ kind: 'testRequest', test: { key, home, startedEpochMs }, shape })
}

/** Tests a shape after a rejected submission. Without a verdict, the host would win it again. */
export function testAgain(turn: Turn, home: SiteName, shape: RequestShape): void {
  const key = keyOf(shape)
  const known = turn.view.get('requestTests', key)
  const isKnown = known?.verdict?.kind === 'rejected' && isWithin(turn, known.epochMs, retainedMs)
  if (!canTest(turn) || isKnown || isWithin(turn, known?.startedEpochMs, testMsMax)) return
  if (known) turn.view.remove('requestTests', key)
  startTest(turn, home, shape)
}

export function onRequestTested(turn: Turn, event: EventOf<'requestTested'>): void {
  const { test, verdict, commands } = event
  spend(turn, test.home, commands - 1)
  // A reload has discarded the test.
  const { startedEpochMs, shape } = turn.view.get('requestTests', test.key) ?? {}
  if (!shape || startedEpochMs !== test.startedEpochMs) return
  if (verdict.kind === 'accepted') noteEstimate(turn, shape, verdict.waitSeconds)
  if (verdict.kind !== 'rejected') return noteVerdict(turn, test.key, verdict)
  const words = clip(verdict.words, 480)
  noteVerdict(turn, test.key, { kind: 'rejected', words })
  if (verdict.isGeneral) noteFault(turn, words)
}

function noteEstimate(turn: Turn, shape: RequestShape, seconds: number | undefined): void {
  const epochMs = turn.now
  const waitSeconds = seconds !== undefined && seconds < unknownWaitSeconds ? seconds : undefined
  const estimate = { epochMs, waitSeconds, hadIdleCores: fitsIdleCores(turn, shape) }
  store(turn, sizeClassOf(shape), { epochMs, estimate })
}

/** A submission proves that its shape is valid. A test in progress continues for its estimate. */
export function noteSubmitted(turn: Turn, shape: RequestShape): void {
  const key = keyOf(shape)
  const known = turn.view.get('requestTests', key)
  store(turn, key, { ...known, verdict: { kind: 'accepted' }, epochMs: turn.now })
  clearFault(turn)
}

function noteVerdict(turn: Turn, key: string, verdict: RequestVerdict): void {
  store(turn, key, { verdict, epochMs: turn.now })
  if (verdict.kind === 'accepted') clearFault(turn)
}

export function noteFault(turn: Turn, words: string): void {
  const sinceEpochMs = testingOf(turn).fault?.sinceEpochMs ?? turn.now
  changeTesting(turn, { fault: { sinceEpochMs, words } })
}

export function clearFault(turn: Turn): void {
  const { fault, ...others } = testingOf(turn)
  if (fault) turn.view.put('requestTesting', 'own', others)
}

/** The configuration determines the submit command, and an administrator reloads after a fix. */
export function forgetTests(turn: Turn): void {
  const { view } = turn
  for (const [key] of Array.from(view.entries('requestTests'))) view.remove('requestTests', key)
  clearFault(turn)
}

function store({ view }: Turn, key: string, test: RequestTest): void {
  if (!view.get('requestTests', key) && view.count('requestTests') >= testsMax) {
    // The table is never loaded from disk, so it is in order of insertion.
    const [oldest] = view.entries('requestTests')
    view.remove('requestTests', oldest![0])
  }
  view.put('requestTests', key, test)
}

function hasBudget(turn: Turn, home: SiteName, debtMsMax: number): boolean {
  const paidUntil = unpaid(turn)
  return [allHomes, home].every((one) => (paidUntil[one] ?? 0) < turn.now + debtMsMax)
}

/** Omits full budgets, and those from before the clock was set back. */
function unpaid(turn: Turn): RequestTesting['paidUntil'] {
  const { now } = turn
  const all = Object.entries(testingOf(turn).paidUntil)
  return Object.fromEntries(all.filter(([, until]) => until > now && until < now + 3 * burstMs))
}

function spend(turn: Turn, home: SiteName, commands: number): void {
  if (commands <= 0) return
  const before = unpaid(turn)
  const after = (name: string, eachMs: number): number =>
    Math.min(turn.now + 2 * burstMs, (before[name] ?? turn.now) + commands * eachMs)
  const spent = {
    [allHomes]: after(allHomes, intervalMs.all),
    [home]: after(home, intervalMs.home),
  }
  changeTesting(turn, { paidUntil: { ...before, ...spent } })
}

// Tests jobs that submit jobs, in the state machine: which hosts are called, how long a task's
// token lasts, and the restrictions on a child job.

import { taskTokenIssuer } from '../../../node/home/task-tokens.ts'
import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { isRepeatable } from '../../../protocol/machine/home/failures/series.ts'
import { tokenBalance } from '../../../protocol/machine/home/users/token-budgets.ts'
import { tokensOfJob } from '../../../protocol/machine/home/users/tokens.ts'
import { vouchesFor } from '../../../protocol/machine/home/users/vouches.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import type { Turn } from '../../../protocol/machine/model/turn.ts'
import type { JobDocument, SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { JobChange, JobRequest } from '../../../protocol/rules/jobs/request.ts'
import {
  decodeTaskTokenResponse,
  encodeTaskTokenRequest,
} from '../../../protocol/rules/jobs/users/task-token.ts'
import { isVouchedFor } from '../../../protocol/rules/jobs/users/vouch.ts'
import { assert, suite } from '../../harness.ts'
import { tokens } from '../../sim/actors/tokens.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  runAll,
  runOpen,
  takeAll,
  view,
  type Site,
} from './pair.ts'

const t = suite('jobs that submit jobs')
const [portal, task] = tokens.map(({ key }) => key) as [string, string]
const budget = microcredits(10n ** 9n)
const more = { nodesTotal: 1, gpusTotal: 0, gpusFree: 0, licences: [], queues: [], attributes: [] }

function open() {
  const [world, ...sites] = federation(3)
  const [home, host, other] = sites as [Site, Site, Site]
  const able = capacity({ more: { ...more, abilities: ['children'] } })
  dispatch(world, host, { kind: 'capacityObserved', capacity: able })
  pass(world, 60_000)
  let count = 0
  const nonce = (): string => String(count++).padStart(32, '0')
  function send(event: Parameters<typeof dispatch>[2]) {
    const effects = dispatch(world, home, event)
    carry(world)
    return effects.flatMap((effect) => (effect.kind === 'answer' ? [effect.answer] : []))[0]!
  }
  const request = ({ id, document }: SignedJob, fields: Partial<JobRequest>): JobRequest => {
    const { user, key } = document
    const route = { home: home.name, via: home.name, at: 0, nonce: nonce() }
    return { verb: 'alter', job: id, user, key, ...route, ...fields }
  }
  function submit(fields: Partial<JobDocument>, change: JobChange = {}) {
    const job = jobWith({ nonce: nonce(), inputs: '', inputs_bytes: 0, ...fields })
    const alter = request(job, { change })
    return {
      job,
      response: JSON.stringify(send({ kind: 'jobSubmitted', request: 'r', job, alter })),
    }
  }
  const ask = (job: SignedJob, fields: Partial<JobRequest>): string =>
    JSON.stringify(
      send({ kind: 'verbRequested', request: 'r', job: job.id, asked: request(job, fields) }),
    )
  const { job: parent } = submit(
    { sites: [host.name, other.name], project: 'p' },
    { may_submit: budget },
  )
  const limits = { user: 'ada', scope: 'submit', budget, untilEpochMs: world.nowMs + 1e9 } as const
  const add = (key: string, about?: SiteName) => {
    const token = { ...limits, name: 'n', ...(about && { about, parent: parent.id }) }
    return send({ kind: 'tokenAdded', request: 'r', key, token, approvedBy: undefined })
  }
  const activeTokens = (): number => tokensOfJob(view(home), parent.id).length
  return { world, home, host, other, parent, send, submit, ask, add, activeTokens }
}

t('[CHILD-1] a --may-submit job requires --sites, and runs only at hosts that support it', () => {
  const { host, other, parent, submit, ask, add } = open()
  assert.equal(
    hostTranches(host).map(({ maySubmit }) => maySubmit),
    [true],
  )
  submit({ sites: [other.name] }, { may_submit: budget })
  assert.equal(hostTranches(other), [])
  assert.match(submit({}, { may_submit: budget }).response, 'name it with --sites')
  assert.match(
    submit({ sites: [host.name] }, { may_submit: budget, sites: [] }).response,
    '--sites',
  )
  assert.match(ask(parent, { change: { sites: [] } }), 'name it with --sites')
  add(portal)
  const byToken = submit({ key: portal, place: 'home' }, { may_submit: budget })
  assert.match(byToken.response, 'a job of a token cannot have --may-submit')
})

t('[FAIL-4] the failed task of a --may-submit job is not repeated', () => {
  const { home, host, parent, submit } = open()
  const { job: plain } = submit({ sites: [host.name] })
  const turn = { view: view(home) } as Turn
  const tasks = [...turn.view.entries('homeTasks')].map(([, one]) => one)
  assert.equal(
    [parent, plain].map(({ id }) =>
      isRepeatable(
        turn,
        tasks.find(({ job }) => job === id)!,
      ),
    ),
    [false, true],
  )
})

t(
  '[CHILD-1] [TOKEN-7] a child job over the --may-submit budget waits for a raise, or ends with its parent',
  () => {
    const { world, home, host, other, parent, submit, ask, add } = open()
    add(portal)
    add(task, host.name)
    const limit = (may_submit: bigint, job = parent, key = job.document.key): string =>
      ask(job, { key, change: { may_submit: microcredits(may_submit) } })
    const child = (hold: 0 | 1) =>
      submit({ key: task, project: 'p', sites: [other.name], hold }).job
    const [first, second, third] = [child(0), child(1), child(1)]
    const { held } = tokenBalance(view(home), task)!
    assert.match(limit(held - 1n), 'already spent or reserved')
    assert.match(limit(0n), 'only at submission')
    assert.match(limit(budget, first), 'only at submission')
    assert.match(limit(2n * budget, parent, portal), 'a token cannot change')
    assert.equal(tokenBalance(view(home), task)!.token.budget, budget)
    assert.match(limit(held), 'altered: may submit')
    ask(second, { verb: 'release' })
    runAll(world, other)
    takeAll(world, home)
    pass(world, 120_000)
    const jobOf = ({ id }: SignedJob) => view(home).get('jobs', id)!
    assert.equal([jobOf(second).state.kind, jobOf(second).reserved], ['open', 0n])
    limit(jobOf(first).spent + held)
    pass(world, 1_000)
    assert.equal(jobOf(second).reserved, held)
    ask(third, { verb: 'release' })
    for (const site of [other, host]) runOpen(world, site)
    takeAll(world, home)
    pass(world, 120_000)
    assert.equal(jobOf(third).state.kind, 'ended')
    assert.match(
      jobOf(third).note,
      /--may-submit budget of job \w+ has .* left, and that job has ended/,
    )
  },
)

t('[MISS-2] a child job awaits its verdict only while its parent runs', () => {
  const { world, home, host, other, submit, add } = open()
  add(task, host.name)
  const { job } = submit({
    key: task,
    project: 'p',
    sites: [other.name],
    check: ['moved', 'waits'],
  })
  const stateAfter = (site: Site) => {
    runOpen(world, site)
    takeAll(world, home)
    pass(world, 120_000)
    return view(home).get('homeTasks', taskKey(job.id, 0))!.state
  }
  assert.equal([stateAfter(other), stateAfter(host)], ['returning', 'done'])
})

t(
  "[CHILD-2] the token for submitting child jobs is issued only to the task's host, and is the same on retry",
  async () => {
    const { world, home, host, other, send, submit, activeTokens } = open()
    let last: ReturnType<typeof send>
    const issue = taskTokenIssuer({
      site: home.name,
      loop: { tables: home.tables, push: (event) => void (last = send(event)) },
      watchers: { request: async (loop, event) => (loop.push({ ...event, request: 'r' }), last) },
      secret: new Uint8Array(32),
    })
    const ask = async (from: Site, tranche: TrancheId) =>
      decodeTaskTokenResponse(await issue(from.name, encodeTaskTokenRequest(tranche)))
    const { id } = homeTranches(home)[0]!
    const [first, second] = await Promise.all([ask(host, id), ask(host, id)])
    assert.equal(
      [first.kind, second, await ask(host, id), activeTokens()],
      ['token', first, first, 1],
    )
    // [LOGIN-4] The owner can enter the tasks of the jobs that the token submits.
    const { job: parent } = homeTranches(home)[0]!
    const [token] = tokensOfJob(view(home), parent)[0]!
    const { key, user } = view(home).get('jobNotes', parent)!.document
    send({
      kind: 'keyProven',
      approvedBy: undefined,
      request: 'r',
      key,
      proven: { user, account: -1, about: '', how: 'bound' },
    })
    const chain = { from: token, to: key, user, home: home.name, nowMs: world.nowMs }
    assert.ok(isVouchedFor(vouchesFor(view(home), key, token, world.nowMs) ?? [], chain))
    assert.equal((await ask(other, id)).kind, 'refused')
    const plain = submit({ sites: [host.name] }).job
    const ofPlain = homeTranches(home).find(({ job }) => job === plain.id)!
    assert.equal((await ask(host, ofPlain.id)).kind, 'refused')
  },
)

t(
  "[CHILD-2] a task's submission token is revoked when the task ends or is given up as lost",
  () => {
    const ends: readonly ((site: ReturnType<typeof open>) => void)[] = [
      ({ world, host }) => runAll(world, host),
      ({ world }) => pass(world, 1_200_000, () => true),
    ]
    for (const end of ends) {
      const site = open()
      site.add(task, site.host.name)
      // This host has no task of the job.
      site.add(portal, site.other.name)
      assert.equal(site.activeTokens(), 1)
      end(site)
      assert.equal(site.activeTokens(), 0)
      assert.match(site.submit({ key: task, project: 'p' }).response, 'token_ended')
    }
  },
)

t(
  "[CHILD-4] child jobs must use their parent's project and queue, and can be cancelled with it",
  () => {
    const { home, host, parent, submit, ask, add } = open()
    add(task, host.name)
    const child = { key: task, project: 'p', hold: 1 }
    assert.match(submit({ ...child, project: 'q' }).response, 'must have its project: p')
    assert.match(submit({ ...child, queue: 'q' }).response, 'must have its queue: none')
    assert.match(submit({ ...child, allocation: 'q' }).response, 'must have its allocation: none')
    assert.match(
      submit({ ...child, place: 'home' }, { may_submit: budget }).response,
      'token_scope',
    )
    const jobs = [submit(child).job, submit({ hold: 1 }).job]
    const states = () => jobs.map(({ id }) => view(home).get('jobs', id)!.state.kind)
    assert.match(ask(jobs[0]!, { change: { queue: 'q' } }), 'keeps the queue of its parent')
    assert.match(ask(parent, { verb: 'cancel', children: 1, tasks: '0' }), 'whole job')
    ask(parent, { verb: 'cancel' })
    assert.equal(states(), ['open', 'open'])
    assert.match(submit(child).response, 'token_ended')
    ask(parent, { verb: 'cancel', children: 1 })
    assert.equal(states(), ['ended', 'open'])
  },
)
